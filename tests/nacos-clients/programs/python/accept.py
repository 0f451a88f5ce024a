"""Acceptance test with nacos-sdk-python 3. Arguments: the servers, a cache directory."""

import asyncio
import logging
import sys

from v2.nacos import (
    BatchRegisterInstanceParam,
    ClientConfigBuilder,
    ConfigParam,
    DeregisterInstanceParam,
    GRPCConfig,
    ListInstanceParam,
    ListServiceParam,
    NacosConfigService,
    NacosNamingService,
    RegisterInstanceParam,
    SubscribeServiceParam,
)

SERVERS, DIRECTORY = sys.argv[1:3]
TIMEOUT_S = 120
# Long, because the machine may be heavily loaded.
REQUEST_TIMEOUT_MS = 60_000


def client_config(name):
    directory = f"{DIRECTORY}/{name}"
    builder = ClientConfigBuilder().server_address(SERVERS).log_dir(directory).cache_dir(directory)
    builder.grpc_config(GRPCConfig(grpc_timeout=REQUEST_TIMEOUT_MS))
    config = builder.username("ada").password("secret").log_level(logging.WARNING).build()
    # Otherwise the client ignores the removal of a service's last instance.
    config.update_cache_when_empty = True
    return config


async def until(description, condition):
    """Polls a condition until it holds. The timeout only stops a test that would hang."""
    for _ in range(TIMEOUT_S * 2):
        if await condition():
            return
        await asyncio.sleep(0.5)
    raise AssertionError(f"timed out waiting until {description}")


async def configs():
    service = await NacosConfigService.create_config_service(client_config("config"))
    app = ConfigParam(data_id="python.yaml", group="clients", type="yaml")

    def with_content(content):
        return ConfigParam(data_id=app.data_id, group=app.group, type="yaml", content=content)

    assert await service.publish_config(with_content("a: 1\nb: \u00fc"))
    await until("the config is read", lambda: reads(service, app, "a: 1\nb: \u00fc"))
    received = []

    async def listener(namespace, group, data_id, content):
        received.append((group, data_id, content))

    await service.add_listener(app.data_id, app.group, listener)
    assert await service.publish_config(with_content("a: 2"))

    async def is_notified():
        return ("clients", "python.yaml", "a: 2") in received

    await until("the listener is notified", is_notified)
    assert await service.remove_config(app)
    await until("the config is gone", lambda: reads(service, app, ""))
    await service.shutdown()


async def reads(service, app, expected):
    return await service.get_config(app) == expected


async def naming():
    service = await NacosNamingService.create_naming_service(client_config("naming"))
    other = await NacosNamingService.create_naming_service(client_config("other"))
    assert await service.server_health()

    def instance(port, **options):
        return RegisterInstanceParam(service_name="python", group_name="clients", ip="127.0.0.1", port=port, **options)

    seen = []

    async def callback(instances):
        seen.append(sorted(item.port for item in instances))

    assert await service.register_instance(instance(80, metadata={"version": "1"}))
    subscription = SubscribeServiceParam(service_name="python", group_name="clients", subscribe_callback=callback)
    await service.subscribe(subscription)
    assert await other.register_instance(instance(81))

    async def sees_both():
        return [80, 81] in seen

    await until("the subscriber sees both", sees_both)
    query = ListInstanceParam(service_name="python", group_name="clients", subscribe=False, healthy_only=True)
    listed = await other.list_instances(query)
    assert sorted(item.port for item in listed) == [80, 81], listed
    assert [item.metadata for item in listed if item.port == 80] == [{"version": "1"}], listed
    batch = [instance(port) for port in (1, 2, 3)]
    for item in batch:
        item.service_name = "python-batch"
    assert await service.batch_register_instances(
        BatchRegisterInstanceParam(service_name="python-batch", group_name="clients", instances=batch)
    )
    services = await service.list_services(ListServiceParam(group_name="clients", page_no=1, page_size=100))
    assert {"python", "python-batch"} <= set(services.services) and services.count >= 2, services
    gone = DeregisterInstanceParam(service_name="python", group_name="clients", ip="127.0.0.1", port=81)
    assert await other.deregister_instance(gone)

    async def sees_one():
        return [item.port for item in await other.list_instances(query)] == [80]

    await until("the instance is gone", sees_one)
    # A client's instances are removed when it disconnects.
    await service.shutdown()

    async def is_gone():
        return not await other.list_instances(query)

    await until("the other client's instance is gone", is_gone)
    await other.shutdown()


async def survive_restarts():
    """Stays connected while the test restarts each server in turn, and publishes after each restart."""
    naming = await NacosNamingService.create_naming_service(client_config("naming"))
    registered = RegisterInstanceParam(service_name="python-stays", group_name="clients", ip="127.0.0.1", port=80)
    assert await naming.register_instance(registered)
    service = await NacosConfigService.create_config_service(client_config("config"))
    received = []

    async def listener(namespace, group, data_id, content):
        print(f"hears {content}", flush=True)
        received.append(content)

    await service.add_listener("python-stays", "clients", listener)
    print("stays", flush=True)

    async def is_notified():
        return "on" in received

    await until("the listener receives the final update", is_notified)
    query = ListInstanceParam(service_name="python-stays", group_name="clients", subscribe=False, healthy_only=True)

    async def is_listed():
        return len(await naming.list_instances(query)) == 1

    await until("the instance is listed", is_listed)
    await naming.shutdown()
    await service.shutdown()


async def main():
    await configs()
    await naming()
    await survive_restarts()


asyncio.run(main())
print("accepted")
