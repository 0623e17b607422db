# JupyterLab with this project's notebooks, and a whole network to run them on:
#     docker build -t grail .
#     docker run -p 127.0.0.1:8888:8888 grail
ARG BASE=debian:trixie-slim
# Debian's own Rust is too old for the crate, so rustup installs this one.
ARG RUST=1.100.1
# A folder with what a clone has compiled already; `make docker` fills one, and saves half an hour.
ARG READY=docker

# A bitcoind: the official release, else built from source.
FROM ${BASE} AS node
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates python3 python3-httpx \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
ENV SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt PYTHONPATH=sdk:devnet
COPY .ci/node-packages.txt .ci/
COPY devnet/grail_devnet/__init__.py devnet/grail_devnet/
COPY devnet/grail_devnet/bitcoin_core/__init__.py devnet/grail_devnet/bitcoin_core/bitcoind_binary.py \
     devnet/grail_devnet/bitcoin_core/node_build.py devnet/grail_devnet/bitcoin_core/node_release.py \
     devnet/grail_devnet/bitcoin_core/
COPY sdk/grail/__init__.py sdk/grail/errors.py sdk/grail/
COPY sdk/grail/markup/__init__.py sdk/grail/markup/card.py sdk/grail/markup/long_tables.py \
     sdk/grail/markup/styles.py sdk/grail/markup/
COPY sdk/grail/storage/__init__.py sdk/grail/storage/on_posix.py sdk/grail/storage/private_files.py \
     sdk/grail/storage/on_windows.py sdk/grail/storage/this_system.py sdk/grail/storage/
COPY devnet/grail_devnet/bitcoin_core/node_source devnet/grail_devnet/bitcoin_core/node_source
ARG READY
COPY ${READY} /ready
RUN --mount=type=secret,id=ca,target=/etc/ssl/certs/ca-certificates.crt \
    if [ ! -f /ready/bitcoind ]; then cp "$(python3 -m grail_devnet.bitcoin_core.bitcoind_binary)" /ready/bitcoind; fi || true
RUN if [ ! -f /ready/bitcoind ]; then apt-get update && apt-get install -y --no-install-recommends \
        binutils cargo $(grep -v '^#' .ci/node-packages.txt); fi
# The cache keeps a built node where only this project's Python changed, and half a one after Ctrl-C.
RUN --mount=type=secret,id=ca,target=/etc/ssl/certs/ca-certificates.crt \
    --mount=type=cache,target=/root/.cache/grail-pro \
    if [ ! -f /ready/bitcoind ]; then cp "$(python3 -m grail_devnet.bitcoin_core.bitcoind_binary)" /ready/bitcoind; fi

# The Rust crate. It needs no file of this project's Python, so a change there builds nothing again.
FROM ${BASE} AS crate
WORKDIR /src
ARG READY
COPY ${READY} /ready
RUN if [ ! -f /ready/_native.abi3.so ]; then apt-get update && apt-get install -y --no-install-recommends \
        ca-certificates g++ python3 rustup; fi
ARG RUST
RUN --mount=type=secret,id=ca,target=/etc/ssl/certs/ca-certificates.crt \
    if [ ! -f /ready/_native.abi3.so ]; then rustup set profile minimal && rustup default ${RUST}; fi
COPY sdk/native sdk/native
RUN --mount=type=secret,id=ca,target=/etc/ssl/certs/ca-certificates.crt \
    --mount=type=cache,target=/root/.cargo/registry \
    --mount=type=cache,target=/src/sdk/native/target \
    if [ ! -f /ready/_native.abi3.so ]; then cd sdk/native && PYO3_BUILD_EXTENSION_MODULE=1 cargo build --release --locked \
        && cp target/release/lib_native.so /ready/_native.abi3.so; fi

# The dependencies, as locked, less 100 MB of tests and of maps for JupyterLab's own developers.
FROM ${BASE} AS python
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates python3-setuptools python3-venv \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
ENV SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt UV_PROJECT_ENVIRONMENT=/opt/grail UV_PYTHON=/usr/bin/python3 \
    UV_PYTHON_DOWNLOADS=never UV_LINK_MODE=copy PATH=/opt/uv/bin:$PATH
COPY .ci/uv.txt .ci/
RUN --mount=type=secret,id=ca,target=/etc/ssl/certs/ca-certificates.crt \
    python3 -m venv /opt/uv && pip install --quiet --no-cache-dir --require-hashes -r .ci/uv.txt
COPY pyproject.toml uv.lock ./
RUN --mount=type=secret,id=ca,target=/etc/ssl/certs/ca-certificates.crt \
    --mount=type=cache,target=/root/.cache/uv \
    uv sync --locked --no-default-groups --extra notebook --extra containers --extra test --extra verify \
        --no-install-project --compile-bytecode \
    && cd /opt/grail/lib/python3*/site-packages && rm -rf matplotlib/tests numpy/tests numpy/*/tests pandas/tests \
    && find /opt/grail -name '*.js.map' -delete

# This project: a wheel without the crate, which needs setuptools alone, and the crate put into it.
FROM python AS project
COPY LICENSE-MIT LICENSE-APACHE ./
COPY sdk/grail sdk/grail
COPY notebooks sdk/grail/notebooks
COPY examples/apps sdk/grail/examples/apps
COPY docs sdk/grail/docs
COPY ARCHITECTURE.md CHANGELOG.md README.md SECURITY.md sdk/grail/
COPY enclave enclave
COPY devnet devnet
COPY --from=crate /ready/_native.abi3.so /ready/
RUN touch README.md && /usr/bin/python3 -c "import setuptools.build_meta as b; b.build_wheel('/var/tmp/wheel')" \
    && uv pip install --quiet --offline --no-deps --compile-bytecode --python /opt/grail --prefix /opt/project /var/tmp/wheel/*.whl \
    && cp /ready/_native.abi3.so /opt/project/lib/python3*/site-packages/grail/

FROM ${BASE} AS lab
RUN apt-get update && apt-get install -y --no-install-recommends python3 tini \
    && rm -rf /var/lib/apt/lists/* && useradd --create-home --uid 1000 grail
ENV PATH=/opt/grail/bin:$PATH LANG=C.UTF-8
COPY --from=node /ready/bitcoind /usr/local/bin/
COPY --from=python /opt/grail /opt/grail
COPY --from=project /opt/project /opt/grail
COPY docker/page_config.json /opt/grail/etc/jupyter/labconfig/
COPY docker/lab.py /opt/grail/bin/grail-lab
USER grail
WORKDIR /home/grail
# The proving keys that the first notebook needs, so that its cells do not wait for them.
RUN python -c "import grail; net = grail.local(); alice = net.wallet('alice'); deposit = alice.deposit(1_000_000); net.mine(6); alice.peg_in(deposit)"
COPY --chown=grail notebooks notebooks
RUN jupyter trust notebooks/*.ipynb
EXPOSE 8888
HEALTHCHECK --interval=30s --timeout=5s --start-period=30s CMD ["grail-lab", "--check"]
ENTRYPOINT ["tini", "--"]
CMD ["grail-lab", "--ip=0.0.0.0"]

# For .devcontainer/devcontainer.json. An editor replaces the entry point, so no JupyterLab answers a health check.
FROM lab AS devcontainer
USER root
# The make targets need Rust and a compiler, and install further Debian packages with sudo.
RUN apt-get update && apt-get install -y --no-install-recommends \
        ca-certificates curl g++ git make python3-dev python3-venv rustup sudo \
    && rm -rf /var/lib/apt/lists/* && usermod --shell /bin/bash grail \
    && echo 'grail ALL=(root) NOPASSWD: ALL' > /etc/sudoers.d/grail && chmod 440 /etc/sudoers.d/grail
# `%pip install` needs pip, which uv leaves out, and write access to the environment.
# A group has that access, because an editor changes the user's id to the host's.
RUN python -m ensurepip --default-pip \
    && groupadd --system python && usermod --append --groups python grail \
    && chgrp -R python /opt/grail && chmod -R g+w /opt/grail
USER grail
ARG RUST
RUN rustup default ${RUST}
HEALTHCHECK NONE

# `docker build` makes the last stage.
FROM lab
