//! Lets a forked process finish its parallel work.
//!
//! A fork inherits rayon's global pool without its threads, and would wait for them forever.

use std::sync::atomic::{AtomicU32, Ordering};

use pyo3::prelude::*;
use rayon::ThreadPoolBuilder;

use crate::edge::{self, Outcome};

/// The process that may have started the global pool, or 0. The GIL orders all accesses.
static POOL_OWNER: AtomicU32 = AtomicU32::new(0);

/// As `edge::outside`, for work that may use the thread pool.
pub fn outside<T: Send>(py: Python<'_>, work: impl FnOnce() -> Outcome<T> + Send) -> PyResult<T> {
    if rayon::current_thread_index().is_none() && !claim_global_pool() {
        // The calling thread becomes a pool of its own, which also survives a further fork.
        let builder = ThreadPoolBuilder::new().num_threads(1).use_current_thread();
        let pool = builder.build().map_err(std::io::Error::other)?;
        std::mem::forget(pool);
    }
    edge::outside(py, work)
}

/// Returns false if an ancestor of this process has started the global pool.
fn claim_global_pool() -> bool {
    let process = std::process::id();
    let owner = POOL_OWNER.load(Ordering::Relaxed);
    let is_own = owner == process || owner == 0 || ThreadPoolBuilder::new().build_global().is_ok();
    if is_own {
        POOL_OWNER.store(process, Ordering::Relaxed);
    }
    is_own
}
