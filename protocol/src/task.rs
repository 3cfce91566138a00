//! Starts tasks of tokio, all with the same type.
//!
//! The compiler makes tokio's code for a task anew for each type of future or closure. Behind a
//! box, one copy serves all. *Cost:* an allocation for each task, and one for its result.

use std::any::Any;

use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;
use tokio::task::{JoinError, JoinHandle};

type Output = Box<dyn Any + Send>;

/// Like [`tokio::spawn`].
pub fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(task))
}

#[inline(never)]
fn spawn_boxed(task: BoxFuture<'static, ()>) -> JoinHandle<()> {
    tokio::spawn(task)
}

/// Like [`tokio::task::spawn_blocking`]: the work begins at once, and continues if nobody waits.
///
/// # Errors
/// The work has panicked, or the runtime has ended before it began.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> + Unpin {
    spawn_blocking_boxed(Box::new(|| Box::new(work()))).map_ok(unbox)
}

#[inline(never)]
fn spawn_blocking_boxed(work: Box<dyn FnOnce() -> Output + Send>) -> JoinHandle<Output> {
    tokio::task::spawn_blocking(work)
}

fn unbox<T: 'static>(output: Output) -> T {
    *output.downcast().expect("the work returns this type")
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn blocking_work_returns_its_result_or_its_panic() {
        assert_eq!(spawn_blocking(|| 7).await.unwrap(), 7);
        let error = spawn_blocking::<()>(|| panic!("broken")).await.unwrap_err();
        assert_eq!(error.into_panic().downcast_ref(), Some(&"broken"));
    }

    #[tokio::test]
    async fn blocking_work_runs_if_nobody_waits() {
        let (sender, receiver) = oneshot::channel();
        drop(spawn_blocking(|| sender.send(7)));
        assert_eq!(receiver.await, Ok(7));
    }
}
