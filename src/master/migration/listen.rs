//! Listens for the advertisements that this host sends and receives.

use super::wire::Advert;
use super::{Error, Result};
use quorate_vrrp::socket::Tap;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(20);
/// A bound on the work and the memory that a flood can cause.
const MOST_PACKETS: usize = 1024;

/// Returns the distinct advertisements of a little over two intervals, and of at least two seconds.
///
/// # Errors
/// The kernel gives no packet socket.
pub fn adverts(interval: Duration) -> Result<Vec<Advert>> {
    let failed = |error| Error::Failed(format!("cannot listen for VRRP: {error}; run this as root"));
    let (tap, mut buffer, mut heard) = (Tap::open().map_err(failed)?, [0; 8192], Vec::new());
    let span = interval.clamp(Duration::from_secs(1), Duration::from_secs(41)).mul_f32(2.2);
    for _ in 0..span.as_millis() / PAUSE.as_millis() {
        std::thread::sleep(PAUSE);
        for _ in 0..MOST_PACKETS {
            let Some((packet, index)) = tap.receive(&mut buffer).map_err(failed)? else { break };
            let link = nix::net::if_::if_indextoname(index).unwrap_or_default();
            let advert = Advert::read(&link.to_string_lossy(), packet);
            heard.extend(advert.filter(|advert| heard.len() < MOST_PACKETS && !heard.contains(advert)));
        }
    }
    Ok(heard)
}
