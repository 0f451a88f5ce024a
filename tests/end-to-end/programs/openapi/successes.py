"""Calls every operation of /openapi.json successfully, and has schemathesis validate each response.

Arguments: the address of a node, the ID of a permanently lost node, and two versions of a plugin. The group
test/lost had a replica on both nodes, and test/wide on every node. The only range of test/lost-range was on the lost
node.
"""

import pathlib
import sys
import time
from json import dumps

import schemathesis

ADDRESS, LOST_NODE, PLUGIN, NEXT_PLUGIN = sys.argv[1:]
# These operations never finish, so they are not called.
STREAMS = {"liveQuery", "watch", "watchAudit"}
TIMEOUT_SECONDS = 60

schema = schemathesis.openapi.from_url(f"{ADDRESS}/openapi.json")
succeeded = set()
headers = {}


@schemathesis.serializer("application/wasm", "application/octet-stream")
def serialize_raw(ctx, value):
    return value


def call(operation, body=None, path=None, query=None, **more):
    """Sends a request that must succeed, and returns the response."""
    known = schema.find_operation_by_id(operation)
    body_argument = {} if body is None else {"body": body}
    case = known.Case(path_parameters=path or {}, query=query or {}, headers={**headers, **more}, **body_argument)
    answer = case.call_and_validate(headers={**headers, **more})
    assert 200 <= answer.status_code < 300, f"{operation}: {answer.status_code} {answer.text}"
    succeeded.add(operation)
    return answer


def owns_key(group, key):
    """Whether a `kv` group of the tenant `test` answers queries for a routing key."""
    path = {"tenant": "test", "group": group}
    case = schema.find_operation_by_id("query").Case(path_parameters=path, query={"key": key}, body=b"contains a")
    return case.call(headers=headers).status_code < 400


def json(operation, /, **fields):
    return call(operation, body=fields).json()


def wait_until(description, condition):
    end = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        assert time.monotonic() < end, f"timed out waiting until {description}"
        time.sleep(0.1)


def upgrades(group):
    return json("Groups.Describe", name=group).get("upgrades", [])


for probe in ["alive", "ready", "description"]:
    call(probe)

# From here on the cluster requires tokens, so schemathesis also tries every operation without a token.
root = json("Access.CreateToken", name="root", role="TOKEN_ROLE_ADMIN")
headers["Authorization"] = f"Bearer {root['text']}"
json("Access.SetSecurity", step="SECURITY_STEP_REQUIRED", withoutNodes=[LOST_NODE])
assert json("Access.GetSecurity")["step"] == "SECURITY_STEP_REQUIRED"
assert json("Access.GetCaller")["token"]["role"] == "TOKEN_ROLE_ADMIN"
schema = schemathesis.openapi.from_url(f"{ADDRESS}/openapi.json")
call("metrics")
assert not json("Nodes.Reload").get("changes")

json("Access.CreateTenant", name="acme")
json("Access.ChangeTenant", name="acme", quotas={"groupsMax": "5"})
assert json("Access.ListTenants", name="acme")["tenants"][0]["quotas"]["groupsMax"] == "5"
token = json("Access.CreateToken", name="ada", tenant="acme", role="TOKEN_ROLE_READ")["token"]
assert token in json("Access.ListTokens", tenant="acme")["tokens"]
assert json("Access.ChangeToken", id=token["id"], role="TOKEN_ROLE_WRITE")["token"]["role"] == "TOKEN_ROLE_WRITE"
json("Access.RevokeToken", id=token["id"])
json("Access.AllowMessages", sender="shop/orders", receiver="acme/*")
assert json("Access.ListMessageGrants", tenant="acme")["grants"] == [{"sender": "shop/orders", "receiver": "acme/*"}]
json("Access.DisallowMessages", sender="shop/orders", receiver="acme/*")
keys = dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "one", "x": "A" * 43}]})
issuer_settings = {"url": "https://id.example", "audience": "shop", "groups": ["acme/*"]}
json("Issuers.CreateIssuer", name="acme/login", settings=issuer_settings, keys=keys)
assert json("Issuers.SetIssuerKeys", name="acme/login", keys=keys)["issuer"]["keyIds"] == ["one"]
assert json("Issuers.ListIssuers", tenant="acme")["issuers"][0]["settings"] == issuer_settings
json("Issuers.ListSignInProviders")
json("Issuers.DeleteIssuer", name="acme/login")
json("Access.DeleteTenant", name="acme")
assert json("Access.ListAudit", count=1)["records"]
json("Access.ListRefusals", count=1)

for version, file in [("test", PLUGIN), ("next", NEXT_PLUGIN), ("unused", PLUGIN)]:
    component = pathlib.Path(file).read_bytes()
    call("uploadPlugin", component, {"tenant": "test", "plugin": f"counter@{version}"})
json("Plugins.Remove", reference="test/counter@unused")
assert json("Plugins.List", tenant="test")["plugins"]
group = "test/count"
# The node waits only for a replica of its own to start.
json("Groups.Create", name=group, plugin="test/counter@test", nodes=[1], limits={"eventRetentionMs": "3600000"})
assert json("Groups.List", tenant="test")["groups"]

group_path = {"tenant": "test", "group": "count"}
assert call("submit", b"add 2", group_path, **{"Idempotency-Key": "first"}).content == b"2"
assert call("query", b"get", group_path, {"consistency": "local"}).content == b"2"
session = call("openSession", path=group_path, query={"timeout_ms": 5000}).text.strip()
assert call("submit", b"add 3", group_path, **{"Quorate-Ticket": f"{session}.1"}).content == b"5"
call("closeSession", path={**group_path, "session": session})
opened = json("Commands.OpenSession", group=group)["session"]
ticket = {"session": opened, "sequence": 1}
assert json("Commands.Submit", group=group, command="YWRkIDE=", ticket=ticket)["outcome"]["reply"] == "Ng=="
json("Commands.KeepSession", group=group, session=opened, answeredBelow="2")
json("Commands.CloseSession", group=group, session=opened)
assert json("Commands.Query", group=group, request="Z2V0")["outcome"]["reply"] == "Ng=="

assert json("Consumers.Create", group=group, name="billing", fromOldest=True)["created"]
cursor = json("Consumers.List", group=group)["newestCursor"]
json("Consumers.Acknowledge", group=group, name="billing", cursor=cursor)
assert json("Consumers.List", group=group)["consumers"] == [{"name": "billing", "cursor": cursor}]
assert json("Consumers.Delete", group=group, name="billing")["deleted"]

node = json("Groups.Describe", name=group)["group"]["members"][0]["node"]
json("Groups.Snapshot", name=group)
json("Groups.VerifyUpgrade", name=group, plugin="test/counter@next")
json("Groups.CheckRows", name=group, plugin="test/counter@next")
json("Groups.Upgrade", name=group, plugin="test/counter@next")
wait_until("the group is upgraded", lambda: all("outcome" in upgrade for upgrade in upgrades(group)))
json("Groups.Rollback", name=group)
wait_until("the group is rolled back", lambda: all("outcome" in upgrade for upgrade in upgrades(group)))
assert json("Groups.Reconfigure", name=group, limits={"timersMax": "7"})["number"] == "3"
json("Groups.SetPoisonPolicy", name=group, freezeAfterTraps=9)
json("Groups.SetCheckpoints", name=group, checkpoints="CHECKPOINT_MODE_BACKGROUND")
json("Groups.Unfreeze", name=group)
json("Groups.SetPriority", name=group, node=node, priority=2)
json("Groups.Transfer", name=group, toNode=node)
for paused in [True, False]:
    json("Access.PauseGroup", name=group, paused=paused)

assert json("Nodes.SetLabels", node=node, set={"zone": "a"})["labels"] == {"zone": "a"}
assert json("Groups.SetPlacement", name=group, spread={"keys": ["zone"]}, lead="zone=b")["warnings"]
assert json("Placement.Set", settings={"movesMax": 5})["status"]["settings"]["movesMax"] == 5
assert json("Placement.Plan")["cluster"]["nodes"]
assert json("Placement.Plan", drainNode=LOST_NODE)["drain"]["moves"]
assert "rebalance" in json("Placement.Plan", rebalance={"tenant": "test"})
assert json("Placement.Explain", name=group)["placement"]["lead"] == "zone=b"
json("Placement.History", group=group, count=1)

json("Monitor.RecordBackup", scope=group, archivedUntilMs=str(int(time.time() * 1000)))
for listed in ["Problems", "Nodes", "Groups", "Backups", "Plugins", "Tokens"]:
    assert json(f"Monitor.{listed}")[listed.lower()]
for method in ["Consumers", "Tenants", "Audit", "Permissions", "Metrics", "Report"]:
    json(f"Monitor.{method}")
for method in ["History", "Timeline", "Diagnostics", "SetLogFilter"]:
    json(f"Monitor.{method}")
for method in ["Replicas", "GroupMetrics", "Logs"]:
    json(f"Monitor.{method}", name=group)
fork = {"source": group, "name": "test/copy"}
fork["operation"] = json("Forks.Fork", **fork)["operation"]
wait_until("the fork is complete", lambda: "group" in json("Forks.Fork", **fork))
json("Groups.Delete", name="test/copy", purge=True)

sharded = "test/lost-range"
json("Groups.ReplaceRange", name=json("Groups.Ranges", name=sharded)["ranges"][0]["name"], acceptLoss=True)
wait_until("the replacement has its keys", lambda: owns_key("lost-range", "a"))
assert json("Groups.Shard", name=sharded, policy={"fixed": True})["sharding"]["policy"]["fixed"]
for method in ["Groups.Split", "Groups.Merge"]:
    json(method, name=sharded, at="bQ==")
    wait_until("the keys have moved", lambda: "reshardings" not in json("Groups.Ranges", name=sharded, statistics=True))
json("Groups.StopResharding", name=sharded)
json("Groups.HoldOutbox", name=sharded)
assert json("Groups.Outbox", name=sharded)["heldRanges"] == 1
json("Groups.DropMessages", name=sharded, destination="nowhere", acceptLoss=True)
json("Groups.ReleaseOutbox", name=sharded)
call("submit", b"put a 1", {"tenant": "test", "group": "lost-range"}, {"key": "a"})
assert json("Tables.List", group=sharded)["tables"][0]["name"] == "pairs"
assert json("Tables.Scan", group=sharded, table="pairs")["rows"] == [{"key": '"a"', "value": '"1"'}]

# The lost node can never prepare this upgrade, so it stays pending.
json("Groups.Upgrade", name="test/wide", plugin="test/counter@next")
json("Groups.CancelUpgrade", name="test/wide")

# Recover from the loss of the node, and remove it.
status = json("Nodes.Status")
assert json("Nodes.ClusterVersion")["finalized"]
assert json("Nodes.Finalize")["level"] == status["level"]
json("Nodes.CatchUp")
remaining = [node["id"] for node in json("Nodes.List")["nodes"] if node["id"] != LOST_NODE]
json("Groups.Recover", name="test/lost", survivorNodes=[status["id"]], acceptLoss=True)
for wide in ["test/wide", "quorate/catalog"]:
    json("Groups.ChangeMembers", name=wide, set={"voters": remaining})
json("Nodes.SetUse", node=LOST_NODE, use="NODE_USE_DRAINING")
json("Nodes.Drain", node=LOST_NODE, atOnce=2)


def is_removed():
    known = schema.find_operation_by_id("Nodes.Remove")
    answer = known.Case(body={"node": LOST_NODE}, headers=headers).call(headers=headers)
    return answer.status_code == 200


wait_until("nothing is left on the node", is_removed)
json("Nodes.Remove", node=LOST_NODE)
assert json("Groups.DeleteRetention", retentionMs="3600000")["retentionMs"] == "3600000"
assert json("Groups.Delete", name="test/lost")["retainedUntilMs"] != "0"
assert json("Groups.Undelete", name="test/lost")["group"]["name"] == "test/lost"
json("Groups.Delete", name="test/lost", purge=True)

known = {operation.ok().definition.raw["operationId"] for operation in schema.get_all_operations()}
assert known - succeeded == STREAMS, f"operations that never succeeded: {known - succeeded}"
session = json("Commands.OpenSession", group=group, timeoutMs=600_000)["session"]
known = {"group": group, "plugin": "test/counter@test", "node": status["id"], "session": session, "cursor": cursor}
print(dumps({"token": root["text"], "known": known | {"keys": keys}}))
