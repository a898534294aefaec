"""The client side of consumer groups: membership, partition assignment and committed offsets.

`classic` and `reconciled` are the member state machines of the two group protocols. `assignors` and `sticky` compute
assignments. `session` and `coordinator` send the requests.
"""
