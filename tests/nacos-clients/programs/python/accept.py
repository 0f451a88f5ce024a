"""Acceptance test with nacos-sdk-python 3. Arguments: the servers, a cache directory."""

import asyncio
import logging
import sys

from v2.nacos import (
    BatchRegisterInstanceParam, ClientConfigBuilder, ConfigParam, DeregisterInstanceParam, GRPCConfig,
    ListInstanceParam, ListServiceParam, NacosConfigService, NacosNamingService, RegisterInstanceParam, SubscribeServiceParam,
)

SERVERS, FOLDER = sys.argv[1:3]
PATIENCE_S = 120
# Long, because the machine may be heavily loaded.
REQUEST_TIMEOUT_MS = 60_000


def client_config(name):
    folder = f"{FOLDER}/{name}"
    builder = ClientConfigBuilder().server_address(SERVERS).log_dir(folder).cache_dir(folder)
    builder.grpc_config(GRPCConfig(grpc_timeout=REQUEST_TIMEOUT_MS))
    config = builder.username("ada").password("secret").log_level(logging.WARNING).build()
    # Otherwise the client ignores the removal of a service's last instance.
    config.update_cache_when_empty = True
    return config


async def until(what, ask):
    """Polls a condition until it holds. The timeout only stops a test that would hang."""
    for _ in range(PATIENCE_S * 2):
        if await ask():
            return
        await asyncio.sleep(0.5)
    raise AssertionError(f"waited in vain until {what}")


async def configs():
    service = await NacosConfigService.create_config_service(client_config("config"))
    app = ConfigParam(data_id="python.yaml", group="clients", type="yaml")

    def with_content(content):
        return ConfigParam(data_id=app.data_id, group=app.group, type="yaml", content=content)

    assert await service.publish_config(with_content("a: 1\nb: \u00fc"))
    await until("it is read", lambda: reads(service, app, "a: 1\nb: \u00fc"))
    heard = []

    async def listener(namespace, group, data_id, content):
        heard.append((group, data_id, content))

    await service.add_listener(app.data_id, app.group, listener)
    assert await service.publish_config(with_content("a: 2"))

    async def is_heard():
        return ("clients", "python.yaml", "a: 2") in heard

    await until("the listener has heard of it", is_heard)
    assert await service.remove_config(app)
    await until("it is gone", lambda: reads(service, app, ""))
    await service.shutdown()


async def reads(service, app, expected):
    return await service.get_config(app) == expected


async def naming():
    service = await NacosNamingService.create_naming_service(client_config("naming"))
    other = await NacosNamingService.create_naming_service(client_config("other"))
    assert await service.server_health()

    def instance(port, **more):
        return RegisterInstanceParam(service_name="python", group_name="clients", ip="127.0.0.1", port=port, **more)

    seen = []

    async def callback(instances):
        seen.append(sorted(one.port for one in instances))

    assert await service.register_instance(instance(80, metadata={"version": "1"}))
    subscription = SubscribeServiceParam(service_name="python", group_name="clients", subscribe_callback=callback)
    await service.subscribe(subscription)
    assert await other.register_instance(instance(81))

    async def sees_both():
        return [80, 81] in seen

    await until("the subscriber sees both", sees_both)
    asked = ListInstanceParam(service_name="python", group_name="clients", subscribe=False, healthy_only=True)
    listed = await other.list_instances(asked)
    assert sorted(one.port for one in listed) == [80, 81], listed
    assert [one.metadata for one in listed if one.port == 80] == [{"version": "1"}], listed
    batch = [instance(port) for port in (1, 2, 3)]
    for one in batch:
        one.service_name = "python-batch"
    assert await service.batch_register_instances(
        BatchRegisterInstanceParam(service_name="python-batch", group_name="clients", instances=batch))
    services = await service.list_services(ListServiceParam(group_name="clients", page_no=1, page_size=100))
    assert {"python", "python-batch"} <= set(services.services) and services.count >= 2, services
    gone = DeregisterInstanceParam(service_name="python", group_name="clients", ip="127.0.0.1", port=81)
    assert await other.deregister_instance(gone)

    async def sees_one():
        return [one.port for one in await other.list_instances(asked)] == [80]

    await until("the instance is gone", sees_one)
    # A client's instances are removed when it disconnects.
    await service.shutdown()

    async def is_gone():
        return not await other.list_instances(asked)

    await until("the other client's instance is gone", is_gone)
    await other.shutdown()


async def stay():
    """Stays connected while the test restarts each server in turn, and publishes after each restart."""
    naming = await NacosNamingService.create_naming_service(client_config("naming"))
    registered = RegisterInstanceParam(service_name="python-stays", group_name="clients", ip="127.0.0.1", port=80)
    assert await naming.register_instance(registered)
    service = await NacosConfigService.create_config_service(client_config("config"))
    heard = []

    async def listener(namespace, group, data_id, content):
        print(f"hears {content}", flush=True)
        heard.append(content)

    await service.add_listener("python-stays", "clients", listener)
    print("stays", flush=True)

    async def is_heard():
        return "on" in heard

    await until("it hears of what is published now", is_heard)
    asked = ListInstanceParam(service_name="python-stays", group_name="clients", subscribe=False, healthy_only=True)

    async def is_listed():
        return len(await naming.list_instances(asked)) == 1

    await until("it is listed", is_listed)
    await naming.shutdown()
    await service.shutdown()


async def main():
    await configs()
    await naming()
    await stay()


asyncio.run(main())
print("accepted")
