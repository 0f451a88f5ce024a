"""Adjusts the valid requests that schemathesis generates, so that they use existing names and consistent fields.

Invalid requests are left unchanged. No request may remove a resource that other requests need.
"""

import json
import os

import schemathesis
from schemathesis.generation import GenerationMode

KNOWN = json.loads(os.environ["QUORATE_KNOWN"])
GROUP, PLUGIN, NODE, SESSION = (KNOWN[name] for name in ["group", "plugin", "node", "session"])
TENANT = GROUP.split("/")[0]
# No token, node or session has this ID.
UNUSED_ID = "1000000"


@schemathesis.serializer("application/wasm", "application/octet-stream")
def serialize_raw(ctx, value):
    return value if isinstance(value, bytes) else json.dumps(value).encode()


def use_existing_resources(operation, body):
    """Changes a valid request so that it refers to existing resources."""
    keeps_name = operation in ["Groups.Create", "Groups.Delete", "Groups.Recover", "Access.PauseGroup"]
    if not keeps_name and "/" in (body.get("name") or ""):
        body["name"] = GROUP
    for field, value in [("group", GROUP), ("plugin", PLUGIN), ("node", NODE), ("toNode", NODE), ("session", SESSION)]:
        if field in body:
            body[field] = value
    if body.get("tenant"):
        body["tenant"] = TENANT


def make_consistent(operation, body):
    """Enforces constraints between fields, which the schema cannot express."""
    match operation:
        case "Commands.Submit" if body.get("ticket"):
            body["ticket"] |= {"session": SESSION, "answeredBelow": 0}
            body.pop("idempotencyKey", None)
        case "Consumers.Create":
            # A group has a limited number of consumers.
            body["name"] = "billing"
        case "Consumers.Acknowledge":
            body["cursor"] = KNOWN["cursor"]
        case "Commands.Query" if body.get("consistency") != "CONSISTENCY_BOUNDED":
            body.pop("maxStalenessMs", None)
        case "Commands.Query":
            body["maxStalenessMs"] = body.get("maxStalenessMs") or 1
        case "Groups.Create":
            body |= {"nodes": [int(NODE)], "replicas": 1, "witnesses": 0, "witnessNodes": []}
            # The schema has the upper bounds of a store machine, but the plugin is a memory machine.
            for name in ["eventRetentionBytesMax", "idempotencyKeysMax", "idempotencyBytesMax"]:
                (body.get("limits") or {}).pop(name, None)
            if sharding := body.get("sharding"):
                body["sharding"] = {"partitioning": sharding["partitioning"]}
        case "Groups.Shard":
            # The other operations need their group unsharded. A size must be 0 or above a minimum.
            body["name"] = f"{TENANT}/lost-range"
            (body.get("policy") or {}).pop("splitBytes", None)
        case "Tables.List" | "Tables.Scan":
            # Only this group has tables. Page tokens, and keys that start with a quote, have their own syntax.
            body["group"] = f"{TENANT}/lost-range"
            for field, value in list(body.items()):
                if field in ["pageToken", "violations"] or str(value).startswith('"'):
                    del body[field]
            if operation == "Tables.Scan":
                body["table"] = "pairs"
        case "Groups.Reconfigure":
            # An empty request is refused, and arbitrary limits would break the other operations on this group.
            body["execution"] = 2
            body.pop("limits", None)
        case "Plugins.Remove":
            body["reference"] = f"{TENANT}/counter@unused"
        case "Groups.SetPriority":
            body["priority"] = 1
        case "Groups.ChangeMembers":
            for field in ["addVoters", "addLearners", "addWitnesses", "remove", "promote"]:
                body.pop(field, None)
            body["set"] = {"voters": [NODE]}
        case "Access.CreateToken":
            body["role"] = "TOKEN_ROLE_READ" if body.get("tenant") else "TOKEN_ROLE_OPERATOR"
            body.pop("replaces", None)
            # Only the role `namespaces` has grants, and it needs a tenant.
            if grants := body.get("namespaces"):
                body |= {"role": "TOKEN_ROLE_NAMESPACES", "tenant": TENANT}
                body["namespaces"] = [grants[0] | {"namespace": "dev"}]
        case "Commands.KeepSession":
            body["answeredBelow"] = 0
        case "Commands.CloseSession":
            body["session"] = {"term": 1, "number": UNUSED_ID}
        case "Commands.OpenSession":
            body["timeoutMs"] = 5000
        case "Access.ChangeTenant":
            for limit in (body.get("quotas") or {}).get("limitsMax") or []:
                # Each limit has its own minimum.
                limit["max"] = "1000000000"
        case "Access.ChangeToken" | "Access.RevokeToken":
            body["id"] = UNUSED_ID
        case "Access.AllowMessages" | "Access.DisallowMessages":
            # The tenants must differ.
            body |= {"sender": "another-tenant/*", "receiver": GROUP}
        case "Issuers.CreateIssuer":
            # The valid settings depend on the form of the name.
            settings = {"url": "https://id.example", "audience": "shop", "groups": [GROUP]}
            body |= {"name": GROUP, "settings": settings, "keys": KNOWN["keys"]}
        case "Issuers.SetIssuerKeys":
            body["keys"] = KNOWN["keys"]
        case "Access.SetSecurity":
            body["step"] = "SECURITY_STEP_REQUIRED"
        case "Nodes.Remove" | "Nodes.Drain":
            body["node"] = UNUSED_ID
        case "Nodes.SetLabels":
            # A node has a limited number of labels, and no key can be both set and removed.
            values = list((body.get("set") or {}).values())
            body["set"] = {"zone": values[-1]} if values else {}
            body.pop("remove", None)
        case "Placement.Plan" if body.get("rebalance") is not None:
            body.pop("drainNode", None)
        case "Placement.Set" if body.get("settings"):
            body.pop("pauseMs", None)
            body["settings"] |= {"mode": "PLACEMENT_MODE_ADVISE", "diskFillPercent": 80, "diskEvictPercent": 90}
        case "Monitor.SetLogFilter" if body.get("filter"):
            body |= {"filter": "info", "restore": False}
        case "Nodes.SetUse":
            body["use"] = "NODE_USE_ACTIVE"


@schemathesis.hook
def before_call(context, case, **kwargs):
    if case.meta is None or case.meta.generation.mode != GenerationMode.POSITIVE:
        return
    operation = case.operation.definition.raw["operationId"]
    if isinstance(case.body, dict):
        use_existing_resources(operation, case.body)
        make_consistent(operation, case.body)
    if "group" in case.path_parameters:
        tenant, group = GROUP.split("/")
        case.path_parameters |= {"tenant": tenant, "group": group}
    if "session" in case.path_parameters:
        # The pattern cannot exclude 20-digit numbers that exceed 64 bits.
        case.path_parameters["session"] = f"1.{UNUSED_ID}"
    if "key" in case.query:
        case.query |= {"key": case.query["key"][:100]}
        case.query.pop("key_hex", None)
    elif "key_hex" not in case.query:
        case.query.pop("before", None)
    if "timeout_ms" in case.query:
        case.query["timeout_ms"] = 5000
    if "Quorate-Ticket" in case.headers:
        case.headers["Quorate-Ticket"] = "{term}.{number}.1".format(**SESSION)
        case.headers["Quorate-Answered-Below"] = "1"
        case.headers.pop("Idempotency-Key", None)
    if operation == "query" and case.query.get("consistency") != "bounded":
        case.query.pop("max_staleness_ms", None)
