# Writes the users of the secret as a JAAS file.
quoted() { printf '"%s"' "$(sed 's/[\\"]/\\&/g' "$1")"; }
for user in node admin; do
  [ -s /run/blumfeld/users/$user ] || { echo "the secret in auth.existingSecret needs the key $user" >&2; exit 1; }
done
(
  umask 077
  exec >/dev/shm/users.jaas
  echo 'KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required username="node"'
  printf 'password=%s\n' "$(quoted /run/blumfeld/users/node)"
  for file in /run/blumfeld/users/*; do printf '"user_%s"=%s\n' "${file##*/}" "$(quoted "$file")"; done
  echo '; };'
)
export KAFKA_OPTS=-Djava.security.auth.login.config=/dev/shm/users.jaas
