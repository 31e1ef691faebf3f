//! One HTTP/1.1 request to another master, over a connection whose handshake the caller has inspected. Requests to
//! servers outside the cluster go through [`quorate_system::https`].

use http_body_util::{BodyExt, Limited};
use hyper::body::{Body, Bytes, Incoming};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use std::error::Error;
use tokio::io::{AsyncRead, AsyncWrite};

/// The reason why a request has no answer.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The exchange broke off.
    #[error(transparent)]
    BrokeOff(#[from] hyper::Error),
    /// The body is larger than the caller allows.
    #[error("the answer has more than {most_bytes} bytes")]
    TooLarge {
        /// The size limit, in bytes.
        most_bytes: usize,
    },
}

/// Sends `request` over `stream` and gives the head of the answer to `read`, which reads as much of the body as it
/// wants.
///
/// # Errors
/// The exchange broke off, or what `read` says of the answer.
pub async fn exchange<B, T, E>(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<B>,
    read: impl AsyncFnOnce(Response<Incoming>) -> Result<T, E>,
) -> Result<T, E>
where
    B: Body + 'static,
    B::Data: Send,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
    E: From<HttpError>,
{
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(HttpError::from)?;
    let answer = async { read(sender.send_request(request).await.map_err(HttpError::from)?).await };
    // The connection has to be driven while the answer is awaited. When it ends, its last bytes may not have been read
    // yet, and an error of it shows in the answer; so its own end ends nothing.
    let driven = async {
        let _ended = connection.await;
        std::future::pending().await
    };
    tokio::select! {
        answer = answer => answer,
        never = driven => never,
    }
}

/// Reads the whole of `body`, which has at most `most_bytes`.
///
/// # Errors
/// It is larger, or breaks off.
pub async fn whole(body: Incoming, most_bytes: usize) -> Result<Bytes, HttpError> {
    if body.size_hint().lower() > u64::try_from(most_bytes).unwrap_or(u64::MAX) {
        return Err(HttpError::TooLarge { most_bytes });
    }
    match Limited::new(body, most_bytes).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        // Of the two that can fail here, the limit is the other one.
        Err(error) => Err(match error.downcast::<hyper::Error>() {
            Ok(source) => HttpError::BrokeOff(*source),
            Err(_) => HttpError::TooLarge { most_bytes },
        }),
    }
}
