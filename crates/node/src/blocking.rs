//! [`blocking`]: work that waits for a disk, off the threads of the runtime.

/// Runs `work` on a thread for blocking work, and passes its panic on.
///
/// A runtime that shuts down does not begin it. Then this never ends, and is dropped with its task:
/// nothing that was to follow the work happens.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) if error.is_cancelled() => std::future::pending().await,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    #[test]
    fn work_that_meets_the_end_of_the_runtime_neither_panics_nor_counts_as_done() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let handle = runtime.handle().clone();
        drop(runtime);
        let _within = handle.enter();
        assert_eq!(super::blocking(|| 1).now_or_never(), None);
    }
}
