# Prometheus alerting rules for one cluster that is scraped as in prometheus.yml.
groups:
  - name: blumfeld
    rules:
      - alert: BlumfeldNodeDown
        expr: up{job="blumfeld"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond. See: blumfeld cluster status"

      - alert: BlumfeldRoleDown
        expr: blumfeld_role_up{job="blumfeld"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} of {{ $labels.instance }} does not respond. See the node's log and its disk."

      - alert: BlumfeldNoActiveController
        expr: (sum(kafka_controller_kafkacontroller_activecontrollercount{job="blumfeld"}) or vector(0)) != 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} controllers are active. Without one, no failover is possible: start a majority of them."

      - alert: BlumfeldBrokerFenced
        expr: sum(kafka_controller_kafkacontroller_fencedbrokercount{job="blumfeld"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} brokers are out of service. See: blumfeld explain node ID"

      - alert: BlumfeldOfflinePartitions
        expr: sum(kafka_controller_kafkacontroller_offlinepartitionscount{job="blumfeld"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader and can be neither read nor written. See: blumfeld explain"

      - alert: BlumfeldUnderMinIsr
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount{job="blumfeld"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions refuse writes with acks=all. See: blumfeld doctor"

      - alert: BlumfeldUnderReplicated
        expr: sum(kafka_server_replicamanager_underreplicatedpartitions{job="blumfeld"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have a replica that is not in sync. See: blumfeld topic describe"

      - alert: BlumfeldOfflineReplicas
        expr: kafka_server_replicamanager_offlinereplicacount{job="blumfeld"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} logs on {{ $labels.instance }} cannot be created. See the node's log."

      - alert: BlumfeldIsolatedBroker
        expr: blumfeld_isolated_partitions{job="blumfeld"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches neither the controllers nor the followers of {{ $value }} partitions. Check its network and the other nodes."

      - alert: BlumfeldDamagedRecords
        expr: blumfeld_damaged_ranges{job="blumfeld"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} corrupt ranges of offsets on {{ $labels.instance }} are not repaired. Start all replicas. See: blumfeld cluster status"

      - alert: BlumfeldLostRecords
        expr: blumfeld_lost_ranges{job="blumfeld"} > 0
        labels: {severity: critical}
        annotations:
          summary: "No replica has a copy of {{ $value }} corrupt ranges of offsets on {{ $labels.instance }}. See: blumfeld topic give-up --help"

      - alert: BlumfeldLogDirectoryOffline
        expr: kafka_log_logmanager_offlinelogdirectorycount{job="blumfeld"} > 0
        labels: {severity: critical}
        annotations:
          summary: "A log directory of {{ $labels.instance }} is not in use. Check its mount, and see the node's /readyz."

      - alert: BlumfeldCertificateExpires
        # A certificate with a short lifetime is renewed later than 14 days before its expiry.
        expr: >-
          min by (instance) (blumfeld_certificate_expiry_timestamp_seconds{job="blumfeld"}) - time() < 14 * 86400
          unless min by (instance) (blumfeld_certificate_warning_timestamp_seconds{job="blumfeld"}) > time()
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} has {{ $value | humanizeDuration }} left. The node's log names it."

      - alert: BlumfeldDiskFull
        expr: blumfeld_disk_full{job="blumfeld"} > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, and the broker refuses writes. Add space, or delete topics or records."

      - alert: BlumfeldDiskHung
        expr: blumfeld_disk_hung{job="blumfeld"} > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of the {{ $labels.role }} of {{ $labels.instance }} hangs. Check the device and its mount."

      - alert: BlumfeldInvariantViolated
        expr: blumfeld_invariant_violations_total{job="blumfeld"} > 0
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} of {{ $labels.instance }} has found a bug in Blumfeld. Report it with the node's log."

      - alert: BlumfeldUncleanElection
        expr: sum(increase(kafka_controller_controllerstats_uncleanleaderelections_total{job="blumfeld"}[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "A replica that was not in sync became leader, so records may be lost. See: blumfeld explain"

      - alert: BlumfeldDiskAlmostFull
        # Set-aside segments give way to other data. A node without a broker has no such series.
        expr: >-
          (blumfeld_disk_used_bytes{job="blumfeld"} - blumfeld_set_aside_bytes{job="blumfeld"} or blumfeld_disk_used_bytes{job="blumfeld"})
          / (blumfeld_disk_used_bytes{job="blumfeld"} + blumfeld_disk_free_bytes{job="blumfeld"}) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The disk of {{ $labels.instance }} is {{ $value | humanizePercentage }} full.
            {{- with printf "topk(3, sum by (topic) (blumfeld_unlimited_topic_size_bytes{instance=%q}))" $labels.instance | query }}
            Its largest topics without a retention limit are
            {{- range $index, $topic := . }}{{ if $index }},{{ end }} {{ $topic.Labels.topic }} ({{ $topic.Value | humanize1024 }}B){{ end }}.
            Add space, or set a limit: blumfeld topic alter {{ (first .).Labels.topic }} --set retention.ms=7d
            {{- else }} Add space or lower retention.{{ end }}

      - alert: BlumfeldStoreUnusable
        expr: blumfeld_store_unusable{job="blumfeld"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the object store, so its disk fills and old records may be unreadable. See: blumfeld doctor"

      - alert: BlumfeldStoreOutdated
        expr: blumfeld_store_outdated{job="blumfeld"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot keep the object store up to date, so a restore may lack metadata, offsets or schemas. See: blumfeld doctor"

      - alert: BlumfeldTieringProblem
        expr: blumfeld_tiered_problem_partitions{job="blumfeld"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot upload, read or delete objects of {{ $value }} tiered partitions. See: blumfeld cluster status"

      - alert: BlumfeldUploadBacklog
        expr: blumfeld_tiered_due_bytes{job="blumfeld"} > blumfeld_disk_free_bytes{job="blumfeld"} / 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize1024 }}B on {{ $labels.instance }} are due for upload, more than a tenth of its free space. See: blumfeld cluster status"

      - alert: BlumfeldConsumerLag
        expr: max by (consumergroup, topic) (kafka_consumergroup_lag_sum{job="blumfeld-cluster"}) > 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value }} offsets behind in {{ $labels.topic }}."

      - alert: BlumfeldShareGroupBacklog
        expr: sum by (group, topic) (max by (group, topic, partition) (blumfeld_share_group_waiting_records{job="blumfeld-cluster"})) > 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Share group {{ $labels.group }} has {{ $value }} waiting records in {{ $labels.topic }}."

      - alert: BlumfeldShareGroupGivesUp
        expr: sum by (group, topic) (max by (group, topic, partition) (delta(blumfeld_share_group_given_up_records{job="blumfeld-cluster"}[10m]))) > 0
        labels: {severity: warning}
        annotations:
          summary: "Share group {{ $labels.group }} has given up records of {{ $labels.topic }}. See: blumfeld group describe"

      - alert: BlumfeldShareGroupLosesJobs
        expr: sum by (group, topic) (max by (group, topic, partition) (delta(blumfeld_share_group_expired_records{job="blumfeld-cluster"}[10m]))) > 0
        labels: {severity: critical}
        annotations:
          summary: "Retention has removed unfinished jobs of share group {{ $labels.group }} from {{ $labels.topic }}. See: blumfeld cluster status"

      # These two come from the health ports of Python workers, under any job name.
      # A new worker may write dead letters before its first scrape, which `increase` alone would miss.
      - alert: BlumfeldDeadLetters
        expr: sum by (group) ((blumfeld_worker_dead_records_total unless blumfeld_worker_dead_records_total offset 10m) or increase(blumfeld_worker_dead_records_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has written new dead letters. See: blumfeld replay"

      - alert: BlumfeldWorkerTrouble
        expr: blumfeld_worker_healthy == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A worker of group {{ $labels.group }} makes no progress. See: http://{{ $labels.instance }}/health"

      - alert: BlumfeldLagUnknown
        expr: (min(blumfeld_cluster_incomplete_brokers{job="blumfeld-cluster"} + blumfeld_cluster_offline_coordinators{job="blumfeld-cluster"}) or vector(1)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Some offsets or groups are missing from the metrics, so the alerts for lag may not fire. See: blumfeld cluster status"
