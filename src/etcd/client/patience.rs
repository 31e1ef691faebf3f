//! Tells a slow member from a frozen or dead one, so that only the slow one gets more time.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// The time after which an answer is late. A healthy member needs milliseconds.
const LATE: Duration = Duration::from_millis(200);

/// Waits for `answer`. Returns `None` at `deadline`, unless the process that listens at `address` has shown that it runs.
pub(super) async fn while_running<T>(
    address: SocketAddr,
    deadline: Instant,
    answer: impl Future<Output = T>,
) -> Option<T> {
    let stopped = async {
        sleep(LATE).await;
        if matches!(timeout_at(deadline, await_close(address)).await, Ok(Ok(()))) {
            pending::<()>().await;
        }
        sleep_until(deadline).await;
    };
    tokio::select! {
        biased;
        answer = answer => Some(answer),
        () = stopped => None,
    }
}

/// Closes one half of a new connection and waits for the server to close the other. The kernel accepts connections for
/// a frozen process, but only the process closes them, and that needs no TLS handshake.
async fn await_close(address: SocketAddr) -> io::Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.shutdown().await?;
    stream.read(&mut [0]).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    async fn gets_a_late_answer(address: SocketAddr) -> bool {
        let deadline = Instant::now() + Duration::from_secs(2);
        while_running(address, deadline, sleep_until(deadline + Duration::from_secs(1))).await.is_some()
    }

    #[tokio::test]
    async fn only_a_process_that_runs_may_answer_after_the_deadline() {
        let listen = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (running, frozen) = (listen().await, listen().await);
        let dead = listen().await.local_addr().unwrap();
        let (slow, frozen, dead, ()) = tokio::join!(
            gets_a_late_answer(running.local_addr().unwrap()),
            gets_a_late_answer(frozen.local_addr().unwrap()),
            gets_a_late_answer(dead),
            async { drop(running.accept().await.unwrap()) },
        );
        assert_eq!((slow, frozen, dead), (true, false, false));
    }
}
