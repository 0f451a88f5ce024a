# Builds Quorate from source. See docs/operate/containers.md.
#
#   docker build --build-arg QUORATE_COMMIT=$(git rev-parse HEAD) --tag quorate .

FROM rust:1.100-bookworm AS build
# RocksDB's bindings are generated with libclang.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends libclang-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
# The commit that `quorate --version` prints. The build context has no repository to read it from.
ARG QUORATE_COMMIT
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/source/target,sharing=locked \
    cargo build --locked --release --package quorate-server \
    && install -D --target-directory=/out target/release/quorate target/release/quorate-nacos

FROM debian:bookworm-slim
# Backups verify the certificates of object stores.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/*
RUN groupadd --gid 10001 quorate \
    && useradd --uid 10001 --gid quorate --home-dir /var/lib/quorate --shell /usr/sbin/nologin --no-log-init quorate \
    && install -d -o quorate -g quorate -m 700 /var/lib/quorate
COPY --from=build /out/ /usr/local/bin/
COPY packaging/config/node.toml /etc/quorate/node.toml
# A published port does not reach the container's loopback interface.
RUN sed -i '/^folder = /a listen = "0.0.0.0:7300"' /etc/quorate/node.toml
# Numeric, so that Kubernetes can check runAsNonRoot.
USER 10001:10001
WORKDIR /var/lib/quorate
VOLUME /var/lib/quorate
EXPOSE 7300
ENTRYPOINT ["quorate"]
CMD ["serve", "--config", "/etc/quorate/node.toml"]
