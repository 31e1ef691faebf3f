//! One FleetLock request on one connection (`model/reboot_lock/fleetlock`): reads it within bounds, and answers for this host.

use super::host::Host;
use super::inhibitor::let_pass;
use super::{DowntimeError, LockOutcome, PlannedDowntime};
use crate::status::Status;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use quorate_model::reboot_lock::Operation;
use quorate_model::reboot_lock::fleetlock::{
    Ask, BODY_LIMIT_BYTES, Client, FleetLockResponse, HEADER, Head, ask, client, ruled,
};
use quorate_model::reboot_lock::proof::ReleaseVerdict;
use quorate_system::run_lock::LockError;
use quorate_system::systemd::bus::Bus;
use std::cell::Cell;
use std::convert::Infallible;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// For a request to arrive whole.
const READ_WITHIN: Duration = Duration::from_secs(5);
/// Of a request, without its body, in bytes; the least that hyper takes.
const HEAD_LIMIT_BYTES: usize = 8192;

/// Serves one request on `stream` and answers by `respond`.
///
/// # Errors
/// The connection ended before the answer.
pub async fn serve(stream: TcpStream, respond: impl AsyncFn(Ask, Client) -> FleetLockResponse) -> Result<(), String> {
    // This host itself asks: for the reboot of another one its turn would mean nothing.
    let is_local = stream.peer_addr().is_ok_and(|peer| peer.ip().to_canonical().is_loopback());
    let arrived = Cell::new(false);
    let service = service_fn(|request| {
        arrived.set(true);
        let respond = &respond;
        async move {
            let answer = match read(request, is_local).await {
                Ok((ask, client)) => respond(ask, client).await,
                Err(answer) => answer,
            };
            Ok::<_, Infallible>(reply(&answer))
        }
    });
    let connection = hyper::server::conn::http1::Builder::new()
        .keep_alive(false)
        .half_close(true)
        .max_buf_size(HEAD_LIMIT_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let silent = async {
        sleep(READ_WITHIN).await;
        if arrived.get() {
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        ended = connection => ended.map_err(|error| error.to_string()),
        () = silent => Err(format!("no request came within {} s", READ_WITHIN.as_secs())),
    }
}

async fn read(request: Request<Incoming>, is_local: bool) -> Result<(Ask, Client), FleetLockResponse> {
    if !is_local {
        return Err(FleetLockResponse::no(403, "not_local", "a master answers for itself, on loopback only"));
    }
    let header = request.headers().get(HEADER).map(|value| value.as_bytes().to_vec());
    let head = Head { method: request.method().as_str(), path: request.uri().path(), header: header.as_deref() };
    let ask = ask(head)?;
    let body = Limited::new(request.into_body(), BODY_LIMIT_BYTES).collect();
    let body = match timeout(READ_WITHIN, body).await {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(error)) => return Err(FleetLockResponse::no(413, "bad_body", error.to_string())),
        Err(_) => return Err(FleetLockResponse::no(408, "bad_body", "the body did not come")),
    };
    Ok((ask, client(&body)?))
}

fn reply(answer: &FleetLockResponse) -> Response<Full<Bytes>> {
    let body = answer.failure.as_ref().map(|failure| serde_json::to_vec(failure).unwrap_or_default());
    let mut response = Response::new(Full::new(body.unwrap_or_default().into()));
    *response.status_mut() = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response
}

/// Answers for this master; `account` is that of its last run.
pub async fn answer(
    absence: Result<PlannedDowntime, DowntimeError>,
    bus: &Bus,
    account: Option<&Status>,
    ask: Ask,
    client: &Client,
) -> FleetLockResponse {
    let absence = match absence {
        Ok(absence) => absence,
        Err(error) => return failed(&error),
    };
    match ask {
        Ask::PreReboot => match pre_reboot(&absence, client).await {
            // What stood was judged before the turn was taken, and would keep the client's reboot back.
            FleetLockResponse::YES => match let_pass(bus).await {
                Ok(true) => FleetLockResponse::YES,
                Ok(false) => {
                    FleetLockResponse::no(409, "not_now", "a shutdown is still held back: 'systemd-inhibit --list'")
                }
                Err(error) => FleetLockResponse::no(503, "not_asked", error.to_string()),
            },
            no => no,
        },
        Ask::SteadyState => {
            let stopping = bus.is_stopping().await.unwrap_or(true);
            steady_state(&absence, account, stopping).await
        }
    }
}

/// Takes the turn if it is free now.
pub async fn pre_reboot(absence: &PlannedDowntime<impl Host>, client: &Client) -> FleetLockResponse {
    match absence.ask(Operation::FleetLock, &client.reason(), Duration::ZERO, &mut |_| {}).await {
        Ok(LockOutcome::Taken(..)) => FleetLockResponse::YES,
        Ok(LockOutcome::Ruled(ruling)) => ruled(&ruling),
        Err(error) => failed(&error),
    }
}

/// Gives the turn back, if that is proved, or if the client took it in this boot and does not go after all.
pub async fn steady_state(
    absence: &PlannedDowntime<impl Host>,
    account: Option<&Status>,
    stopping: bool,
) -> FleetLockResponse {
    let Some(account) = account else {
        return FleetLockResponse::no(409, "not_back", "reconcile has not run in this boot yet");
    };
    let turn = match absence.account(Some(account), stopping).await {
        Ok(turn) => turn,
        Err(error) => return failed(&error),
    };
    let own = absence.own(&turn.held);
    let given_up =
        own.is_some_and(|held| held.owner() == Operation::FleetLock && held.boot == absence.boot && !stopping);
    let ended = if given_up {
        absence.call_off().await.map(|()| None)
    } else {
        absence.prove(Some(account), stopping).await.map(|over| match over {
            ReleaseVerdict::Kept { until } => Some(until),
            ReleaseVerdict::GiveBack { .. } | ReleaseVerdict::NotMine => None,
        })
    };
    match ended {
        Ok(None) => FleetLockResponse::YES,
        Ok(Some(until)) => {
            FleetLockResponse::no(409, "not_back", format!("this master keeps the reboot lock; it waits for {until}"))
        }
        Err(error) => failed(&error),
    }
}

fn failed(error: &DowntimeError) -> FleetLockResponse {
    match error {
        DowntimeError::NotAMaster { .. } => FleetLockResponse::no(403, "no_master", error.to_string()),
        DowntimeError::Locked(LockError::Held { .. }) => FleetLockResponse::no(409, "not_now", error.to_string()),
        _ => FleetLockResponse::no(503, "not_asked", error.to_string()),
    }
}
