from quorate_client._failure import from_node
from quorate_client._route import Nodes, Route


def gives_up(reasons: dict[str, str], endless: bool) -> bool:
    route = Route(Nodes(list(reasons)), "test/group", endless)
    delays = (route.retry_delay(route.address, from_node(reasons[route.address], "", {})) for _ in range(20))
    return None in delays


def test_one_unhealthy_node_does_not_end_a_call_during_an_election() -> None:
    assert not gives_up({"a:1": "STORAGE_FULL", "b:1": "NOT_LEADER", "c:1": "UNREACHABLE"}, endless=False)


def test_only_a_watch_outlasts_a_cluster_of_unhealthy_nodes() -> None:
    reasons = {"a:1": "STORAGE_FULL", "b:1": "REPLICA_FAILED"}
    assert gives_up(reasons, endless=False)
    assert not gives_up(reasons, endless=True)
