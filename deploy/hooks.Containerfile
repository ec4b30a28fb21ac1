# Banyan's image with the hooks of deploy/hooks and the programs that they need: docs/start/kubernetes.md.
#   podman build --file deploy/hooks.Containerfile --build-arg BANYAN=banyan:VERSION --build-arg CLIENTS=awscli \
#       --tag registry.example.net/banyan-hooks:VERSION deploy
ARG BANYAN
ARG BASE=docker.io/library/debian:stable-slim
FROM ${BANYAN} AS banyan
FROM ${BASE}
# Debian's packages of the provider's client, such as awscli or hcloud-cli.
ARG CLIENTS
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates iproute2 nftables ${CLIENTS} \
    && rm -rf /var/lib/apt/lists/* \
    && install --directory --owner 10001 --group 10001 /var/lib/banyan
COPY --from=banyan /usr/bin/banyan /usr/bin/banyan
COPY --from=banyan /etc/banyan/node.toml /etc/banyan/node.toml
COPY hooks /usr/lib/banyan/hooks
USER 10001:10001
WORKDIR /var/lib/banyan
VOLUME /var/lib/banyan
ENTRYPOINT ["/usr/bin/banyan"]
CMD ["server", "--config", "/etc/banyan/node.toml"]
