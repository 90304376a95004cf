//! Consistency checkers for histories of operations: linearizability and transaction isolation.
