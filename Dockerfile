# Image for all nodes. `outrigger` contains all programs; links give it their names. It is a static
# file, so the chart can copy it into any other image.
#
# Works with the classic builder and with BuildKit: no syntax line, --mount, --chmod or heredoc.
ARG RUST_IMAGE=rust:1.100-slim-bookworm
ARG RUNTIME_IMAGE=debian:bookworm-slim

# Only manifests and empty crate roots. They change only with the dependencies, so the layer with
# the compiled dependencies stays cached when the code changes.
FROM ${RUST_IMAGE} AS plan
WORKDIR /src
COPY . .
RUN set -eu; \
    find . -name Cargo.toml -o -name Cargo.lock | while read -r f; do mkdir -p "/plan/${f%/*}"; cp "$f" "/plan/$f"; done; \
    find . -path '*/src/lib.rs' -o -path '*/src/main.rs' -o -path '*/src/bin/*.rs' -o -name build.rs \
           -o -path '*/benches/*.rs' -o -path '*/tests/*.rs' -o -path '*/examples/*.rs' | while read -r f; do \
      mkdir -p "/plan/${f%/*}"; case $f in */lib.rs) : > "/plan/$f";; *) echo 'fn main() {}' > "/plan/$f";; esac; done

FROM ${RUST_IMAGE} AS build
WORKDIR /src
COPY --from=plan /plan ./
RUN cargo build --profile dist --locked -p outrigger --features static
COPY . .
# For `outrigger --version`, because .git is not copied: --build-arg OUTRIGGER_COMMIT=$(git rev-parse HEAD)
ARG OUTRIGGER_COMMIT=
# COPY keeps the file times. Without touch, cargo would consider the empty roots as newer.
RUN find . -name '*.rs' -not -path './target/*' -exec touch {} + \
 && scripts/static.sh \
 && mkdir /out && cp target/dist/outrigger /out/ \
 && for name in member raft raft-client state-machine; do ln -s outrigger "/out/$name"; done

FROM ${RUNTIME_IMAGE} AS runtime
RUN useradd --uid 10001 --home-dir /data --no-create-home --shell /usr/sbin/nologin outrigger \
 && mkdir /data /key && chown outrigger /data /key
COPY --from=build /out/ /usr/local/bin/
# For HTTPS to a bucket. The runtime image has no certificate authorities.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY docker/start.sh /usr/local/lib/outrigger/
# A number, so that Kubernetes can see that it is not root.
USER 10001
WORKDIR /data
VOLUME /data
# 6000/udp: gossip, 6001/udp: joins, 6003: HTTP, 6004: raft and clients
EXPOSE 6000/udp 6001/udp 6003 6004
# Only the processes: an orchestrator restarts an unhealthy container, which gains no majority.
# `outrigger` asks the supervisor for the address, so the check follows PORT_BASE and BIND.
HEALTHCHECK --interval=5s --timeout=3s --start-period=10s --retries=3 CMD ["outrigger", "health", "--local"]
ENTRYPOINT ["/usr/local/lib/outrigger/start.sh"]
CMD ["worker"]
