"""Drives kazoo."""
from __future__ import annotations

from queue import Queue

from driver import SERVERS, serve
from kazoo.client import KazooClient
from kazoo.exceptions import BadVersionError, RolledBackError
from kazoo.security import CREATOR_ALL_ACL


class Client:
    def __init__(self) -> None:
        self.zk = KazooClient(SERVERS, timeout=30)
        self.zk.start(60)
        self.seen: Queue[bytes] = Queue()

    def exercise(self) -> None:
        assert self.zk.create("/queue/job", sequence=True, makepath=True) == "/queue/job0000000000"
        assert self.zk.server_version()[:2] == (3, 9)

        transaction = self.zk.transaction()
        transaction.create("/never")
        transaction.check("/queue", 7)
        assert [type(result) for result in transaction.commit()] == [RolledBackError, BadVersionError]

        with self.zk.Lock("/lock"):
            assert not self.zk.Lock("/lock").acquire(blocking=False)

        self.zk.add_auth("digest", "ann:example")
        self.zk.create("/private", acl=CREATOR_ALL_ACL)
        assert self.zk.get_acls("/private")[0][0].id.scheme == "digest"

    def hold(self, path: str) -> None:
        self.zk.create(path, ephemeral=True)
        self.zk.DataWatch(path, lambda data, _: self.seen.put(data))
        assert self.seen.get() == b""

    def changed(self) -> list[str]:
        return [self.seen.get().decode()]

    def close(self) -> None:
        self.zk.stop()


serve(Client())
