# A key store is one file, and the secret has two. The loop passes on a renewed certificate, which needs no restart.
join_certificate() (
  umask 077
  { cat /run/blumfeld/tls/tls.key && echo && cat /run/blumfeld/tls/tls.crt; } >/dev/shm/key-store.new || exit 1
  cmp -s /dev/shm/key-store.new /dev/shm/key-store.pem || mv /dev/shm/key-store.new /dev/shm/key-store.pem
)
join_certificate
while sleep 10; do join_certificate || true; done >/dev/null &
