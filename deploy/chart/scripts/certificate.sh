# A key store is one file, and a secret has two. Arguments: the secret's directory, and the key store's name.
join_certificate() (
  umask 077
  { cat "/run/blumfeld/$1/tls.key" && echo && cat "/run/blumfeld/$1/tls.crt"; } >"/dev/shm/$2.new" || exit 1
  cmp -s "/dev/shm/$2.new" "/dev/shm/$2.pem" || mv "/dev/shm/$2.new" "/dev/shm/$2.pem"
)
# The loop passes on a renewed certificate, which needs no restart.
keep_key_store() {
  join_certificate "$@"
  while sleep 10; do join_certificate "$@" || true; done >/dev/null &
}
keep_key_store tls key-store
