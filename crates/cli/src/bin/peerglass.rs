//! The `peerglass` program. Its code is in the library, which the Python extension links too.

use std::process::ExitCode;

/// A simulation spends much of its time on memory allocation. This allocator needs fewer
/// instructions than most systems' own, and asks for huge pages.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    peerglass::internal::main()
}
