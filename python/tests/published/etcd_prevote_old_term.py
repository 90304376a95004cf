"""etcd's PreVote after its first fix drops polls of an old term (etcd-io/etcd#8501).

The server with the best log has the lowest term and never learns a higher one, and the other cannot
get its vote. The fix rejects such a poll with the voter's term.
"""

import etcd_prevote

FAULTS = etcd_prevote.FAULTS


class Silent(etcd_prevote.Raft):
    def echoes_term(self):
        return True


def scenario(fixed):
    return etcd_prevote.scenario(fixed, Silent)
