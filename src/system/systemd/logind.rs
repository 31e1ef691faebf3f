//! Inhibitors of systemd-logind (<https://systemd.io/INHIBITOR_LOCKS/>): what this host holds against a shutdown.

use super::bus::{Bus, is_absence};
use futures_util::{Stream, StreamExt as _};
use std::os::fd::OwnedFd;
use zbus::zvariant;

/// The name that logind shows beside the reason.
const WHO: &str = "quorate";
const SHUTDOWN: &str = "shutdown";
const BLOCK: &str = "block";
const DELAY: &str = "delay";
/// The name under which kubelet delays a shutdown (`InhibitShutdown` in its `nodeshutdown/systemd/inhibit_linux.go`).
const KUBELET: &str = "kubelet";

const NAME: &str = "org.freedesktop.login1";
const PLACE: &str = "/org/freedesktop/login1";
const MANAGER: &str = "org.freedesktop.login1.Manager";

/// An inhibitor: what, who, why, mode, user, process.
type Row = (String, String, String, String, u32, u32);

/// Returns whether `row` is an inhibitor of shutdowns by `holder` in that `mode`. Any user may take one under any name.
fn is_held_by((kinds, who, _, how, user, _): &Row, holder: &str, mode: &str) -> bool {
    *user == 0 && who == holder && how == mode && kinds.split(':').any(|kind| kind == SHUTDOWN)
}

/// The reason why logind did not answer.
#[derive(Debug, thiserror::Error)]
pub enum LogindError {
    /// There is none on this host: nothing that it could hold back passes through it.
    #[error("systemd-logind is not running, so nothing inhibits an unsafe shutdown; use 'quorate reboot'")]
    Absent,
    /// It refused.
    #[error("systemd-logind could not {what}")]
    Refused {
        /// The thing that was asked for.
        what: &'static str,
        /// Its answer.
        #[source]
        source: zbus::Error,
    },
}

impl Bus {
    async fn logind<B>(&self, method: &str, what: &'static str, body: &B) -> Result<zbus::Message, LogindError>
    where
        B: serde::Serialize + zvariant::DynamicType,
    {
        self.connection().call_method(Some(NAME), PLACE, Some(MANAGER), method, body).await.map_err(|error| match error
        {
            zbus::Error::MethodError(kind, _, _) if is_absence(kind.as_str()) => LogindError::Absent,
            source => LogindError::Refused { what, source },
        })
    }

    async fn inhibitors(&self) -> Result<Vec<Row>, LogindError> {
        let what = "list its inhibitors";
        let reply = self.logind("ListInhibitors", what, &()).await?;
        reply.body().deserialize().map_err(|source| LogindError::Refused { what, source })
    }

    /// Returns whether kubelet delays shutdowns to end its pods first. Others, such as unattended-upgrades, end none.
    pub async fn kubelet_delays_shutdown(&self) -> bool {
        self.inhibitors().await.is_ok_and(|rows| rows.iter().any(|row| is_held_by(row, KUBELET, DELAY)))
    }

    /// Returns whether logind has announced a shutdown. systemd learns of it only when all delays are over.
    pub(super) async fn is_shutdown_announced(&self) -> bool {
        let asked = async {
            let (properties, which) = (Some("org.freedesktop.DBus.Properties"), (MANAGER, "PreparingForShutdown"));
            let reply = self.connection().call_method(Some(NAME), PLACE, properties, "Get", &which).await.ok()?;
            bool::try_from(reply.body().deserialize::<zvariant::OwnedValue>().ok()?).ok()
        };
        // A logind that hangs must not hold up the VIP.
        matches!(tokio::time::timeout(std::time::Duration::from_secs(1), asked).await, Ok(Some(true)))
    }

    /// Returns logind's announcements: true for a shutdown, false when it is called off.
    ///
    /// # Errors
    /// The bus refuses the subscription.
    pub async fn shutdowns(&self) -> Result<impl Stream<Item = bool> + Unpin, LogindError> {
        let refused = |source| LogindError::Refused { what: "announce shutdowns", source };
        let logind = zbus::Proxy::new(self.connection(), NAME, PLACE, MANAGER).await.map_err(refused)?;
        let signals = logind.receive_signal("PrepareForShutdown").await.map_err(refused)?;
        Ok(signals.map(|signal| signal.body().deserialize().unwrap_or(false)))
    }

    /// Returns the reasons of the inhibitors by which quorate blocks a shutdown.
    ///
    /// # Errors
    /// There is no logind, or it does not answer.
    pub async fn shutdown_blocks(&self) -> Result<Vec<String>, LogindError> {
        let rows = self.inhibitors().await?;
        Ok(rows.into_iter().filter(|row| is_held_by(row, WHO, BLOCK)).map(|(_, _, why, ..)| why).collect())
    }

    /// Takes an inhibitor that blocks a shutdown. It stands as long as a copy of the descriptor is open.
    ///
    /// # Errors
    /// There is no logind, or it refuses.
    pub async fn block_shutdown(&self, why: &str) -> Result<OwnedFd, LogindError> {
        let what = "take an inhibitor";
        let reply = self.logind("Inhibit", what, &(SHUTDOWN, WHO, why, BLOCK)).await?;
        let descriptor: zvariant::OwnedFd =
            reply.body().deserialize().map_err(|source| LogindError::Refused { what, source })?;
        Ok(descriptor.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_kubelets_own_delay_counts_as_kubelets() {
        let table = [
            ("shutdown", "kubelet", "delay", 0, true),
            ("shutdown:sleep", "kubelet", "delay", 0, true),
            ("shutdown", "Unattended Upgrades Shutdown", "delay", 0, false),
            ("shutdown", "kubelet", "delay", 1000, false),
            ("shutdown", "kubelet", "block", 0, false),
            ("sleep", "kubelet", "delay", 0, false),
        ];
        for (what, who, mode, user, counts) in table {
            let row = (what.into(), who.into(), String::new(), mode.into(), user, 1);
            assert_eq!(is_held_by(&row, KUBELET, DELAY), counts, "{row:?}");
        }
    }
}
