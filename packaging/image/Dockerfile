# The image that `make dist` builds without a container engine. From the folder of the repository:
#   docker build -f packaging/image/Dockerfile -t selvedge .
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -pgo=cmd/selvedge/release.pgo -ldflags='-s -w' -o /selvedge ./cmd/selvedge && mkdir -m 0700 /data && mkdir /tree && mkdir -m 1777 /tree/tmp

FROM scratch
COPY --from=build /selvedge /usr/bin/selvedge
# COPY keeps the mode of the folders inside its source, but not that of the source itself.
COPY --from=build /tree/ /
COPY --from=build --chown=65532:65532 /data /var/lib/selvedge
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY packaging/image/passwd /etc/passwd
COPY packaging/image/selvedge.yaml /etc/selvedge/selvedge.yaml
COPY LICENSE /usr/share/doc/selvedge/LICENSE
ENV PATH=/usr/bin
USER 65532:65532
EXPOSE 8400 8500
VOLUME /var/lib/selvedge
ENTRYPOINT ["/usr/bin/selvedge"]
CMD ["serve", "--config", "/etc/selvedge/selvedge.yaml"]
