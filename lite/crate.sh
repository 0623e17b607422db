#!/usr/bin/env bash
# Compiles the crate for Pyodide, into build/lite/_native.wasm. lite/build.py installs the tools.
# `lite/crate.sh NAME` instead runs the crate's tests that have this name, for the same target, in Node.js.
set -euo pipefail
cd "$(dirname "$0")/../build/lite"

tools=$PWD/tools target=wasm32-unknown-emscripten
CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER=$(command -v cc)  # for build scripts
export CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER CARGO_TARGET_DIR=$PWD/target
export PATH=$tools/bin:$PATH EM_CONFIG=$PWD/emscripten.cfg EM_CACHE=$PWD/emcache
export PYO3_PYTHON=$tools/bin/python  # or pyo3 is compiled again whenever PATH changes
export PYO3_CROSS_PYTHON_VERSION=3.14 {CFLAGS,CXXFLAGS}_wasm32_unknown_emscripten="-fPIC -fwasm-exceptions"
echo "LLVM_ROOT='$tools/bin'; BINARYEN_ROOT='$tools'; NODE_JS='$tools/bin/node'" >"$EM_CONFIG"

profile=()
# These crates are large and take little time, so they are compiled for size.
for crate in bitcoin bitcoinconsensus pyo3; do profile+=(--config "profile.release.package.$crate.opt-level='s'"); done
# Field arithmetic adds in 128 bits, which cannot overflow. WebAssembly has no carry flag, so there
# a check costs as much as the addition. Our own crate and all others keep their checks.
for crate in ark-ff ark-bn254; do profile+=(--config "profile.release.package.$crate.overflow-checks=false"); done

# --ignore-rust-version: this is conda-forge's newest Rust for Emscripten.
options=(--manifest-path ../../sdk/native/Cargo.toml --locked --ignore-rust-version --release "${profile[@]}"
    --target $target --features pyo3/extension-module)

if (($#)); then
    # rayon falls back to one thread only if creating a thread fails with ENOTSUP.
    printf '#include <errno.h>\nint __wrap_pthread_create(void *t, void *a, void *f, void *x) { return ENOTSUP; }\n' >no_threads.c
    link=("$PWD/no_threads.c" -Wl,--wrap=pthread_create -sALLOW_MEMORY_GROWTH -sSTACK_SIZE=4MB)
    link+=(-Wl,--unresolved-symbols=ignore-all -sERROR_ON_UNDEFINED_SYMBOLS=0)  # the tests never call Python
    link+=(-O0)  # conda-forge's wasm-opt is too old for Emscripten's options
    cargo rustc "${options[@]}" --tests -- -C "link-args=${link[*]}"
    exec node "$(ls -t target/$target/release/deps/_native-*.js | head -1)" "$1"
fi

# --oformat=bare: the step after linking in Emscripten 4.0.9 cannot read Rust's symbol names.
cargo rustc "${options[@]}" --lib --crate-type cdylib -- -C link-arg=-sSIDE_MODULE=2 -C link-arg=--oformat=bare
cp target/$target/release/_native.wasm .
