"""Acceptance test with nacos-sdk-python 2.0, over HTTP. Arguments: the server, a cache directory."""

import os
import sys
import time

import nacos

SERVER, DIRECTORY = sys.argv[1:3]
TIMEOUT_S = 120
# Long, because the machine may be heavily loaded.
REQUEST_TIMEOUT_S = 60


def until(description, predicate):
    """Polls a condition until it holds. The timeout only stops a test that would hang."""
    for _ in range(TIMEOUT_S * 2):
        if predicate():
            return
        time.sleep(0.5)
    raise AssertionError(f"timed out waiting until {description}")


def main():
    client = nacos.NacosClient(SERVER, namespace="", username="ada", password="secret", logDir=DIRECTORY)
    client.set_options(snapshot_base=DIRECTORY, default_timeout=REQUEST_TIMEOUT_S)
    received = []
    assert client.publish_config("old.txt", "clients", "a=1 & b=ü")
    assert client.get_config("old.txt", "clients", no_snapshot=True) == "a=1 & b=ü"
    client.add_config_watcher("old.txt", "clients", lambda event: received.append(event["content"]))
    time.sleep(1)
    assert client.publish_config("old.txt", "clients", "a=2")
    until("the watcher is notified", lambda: "a=2" in received)
    assert client.remove_config("old.txt", "clients")
    assert client.get_config("old.txt", "clients", no_snapshot=True) is None

    def hosts(**options):
        listed = client.list_naming_instance("old", group_name="clients", **options)
        return {host["port"]: host["healthy"] for host in listed["hosts"]}

    assert client.add_naming_instance("old", "127.0.0.1", 80, group_name="clients")
    assert client.add_naming_instance("old", "127.0.0.1", 81, group_name="clients")
    assert hosts() == {80: True, 81: True}, hosts()
    beat = client.send_heartbeat("old", "127.0.0.1", 80, group_name="clients")
    assert beat["code"] == 10200, beat
    # Only the instance on port 80 sends heartbeats.

    def after_beat(condition):
        client.send_heartbeat("old", "127.0.0.1", 80, group_name="clients")
        return condition()

    until("only port 80 is healthy", lambda: after_beat(lambda: hosts(healthy_only=True) == {80: True}))
    until("the silent instance expires", lambda: after_beat(lambda: hosts() == {80: True}))
    assert client.remove_naming_instance("old", "127.0.0.1", 80, group_name="clients")
    assert hosts() == {}, hosts()
    print("accepted", flush=True)
    # The watcher's threads never exit, and its helper process must be shut down explicitly.
    client.process_mgr.shutdown()
    os._exit(0)


# The client starts processes, which import this file again.
if __name__ == "__main__":
    main()
