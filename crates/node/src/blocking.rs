//! [`blocking`]: runs blocking work off the runtime's worker threads.

/// Runs `work` on a blocking thread, and propagates its panic.
///
/// A runtime that is shutting down does not start the work. The future then never completes and is
/// dropped with its task, so no code after it runs.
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
    fn work_during_runtime_shutdown_neither_panics_nor_completes() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let handle = runtime.handle().clone();
        drop(runtime);
        let _within = handle.enter();
        assert_eq!(super::blocking(|| 1).now_or_never(), None);
    }
}
