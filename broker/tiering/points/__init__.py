"""Takes restore points, and the snapshots of topics that are not tiered. See `cluster/bucket/points.py`.

    hold commits → read the groups → read the ends → release
    → upload → record the mark → save the metadata → write the point

The broker in service with the lowest id runs these steps on all brokers, with the hold of a backup. A change of topics
or leaders during the hold fails the attempt. So does a partition without a leader, because any group may have
written to it.

A tiered partition uploads up to its end, once its open transactions have ended. A topic snapshot adds its new batches
to a list of *pieces*, which `copies.py` uploads.

For `--consistent`, the new leader adopts only the segments below the oldest transaction that was open at the point. The
client downloads the batches from there to the point's end, and writes them with a marker that aborts each open
transaction.
"""
