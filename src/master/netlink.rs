//! Route netlink: the connection, and dumps that are consistent.

use futures_util::{Stream, TryStreamExt};
use rtnetlink::{Error, Handle};
use std::io;

/// The kernel marks a dump as incomplete if its table changes meanwhile, as when a pod starts.
const MOST_DUMPS: usize = 50;

/// Opens a connection, which ends with its handle.
pub(crate) fn connect() -> io::Result<Handle> {
    let (connection, handle, _) = rtnetlink::new_connection()?;
    tokio::spawn(connection);
    Ok(handle)
}

/// Returns the entries of the first complete dump that `request` gives.
pub(crate) async fn dump<T, S: Stream<Item = Result<T, Error>>>(request: impl Fn() -> S) -> io::Result<Vec<T>> {
    for _ in 0..MOST_DUMPS {
        match request().try_collect().await {
            Err(Error::IncompleteDump) => {}
            dumped => return dumped.map_err(io::Error::other),
        }
    }
    Err(io::Error::other(Error::IncompleteDump))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::stream;
    use std::cell::Cell;

    #[tokio::test]
    async fn an_interrupted_dump_is_discarded_and_repeated() {
        for (interrupted, expected) in [(0, Some(vec![1, 0])), (2, Some(vec![3, 0])), (MOST_DUMPS, None)] {
            let count = Cell::new(0);
            let request = || {
                count.update(|count| count + 1);
                stream::iter([
                    Ok(count.get()),
                    if count.get() > interrupted { Ok(0) } else { Err(Error::IncompleteDump) },
                ])
            };
            assert_eq!(dump(request).await.ok(), expected);
        }
    }
}
