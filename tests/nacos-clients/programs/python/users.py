"""Tests permissions on a secured cluster with nacos-sdk-python 3.

Arguments: the servers, ada's write token, eve's read token, a cache directory.
"""

import asyncio
import logging
import sys

from v2.nacos import (
    ClientConfigBuilder, ConfigParam, GRPCConfig, NacosConfigService, NacosNamingService, RegisterInstanceParam,
)
from v2.nacos.common.nacos_exception import NacosException

SERVERS, WRITER, READER, FOLDER = sys.argv[1:5]
NO_RIGHT = 403
# Long, because the machine may be heavily loaded.
REQUEST_TIMEOUT_MS = 60_000

APP = ConfigParam(data_id="python-users", group="clients")
CHANGED = ConfigParam(data_id="python-users", group="clients", content="a")
INSTANCE = RegisterInstanceParam(service_name="python-users", group_name="clients", ip="127.0.0.1", port=80)


async def services(user, password):
    folder = f"{FOLDER}/{user}"
    builder = ClientConfigBuilder().server_address(SERVERS).log_dir(folder).cache_dir(folder)
    builder.grpc_config(GRPCConfig(grpc_timeout=REQUEST_TIMEOUT_MS))
    config = builder.username(user).password(password).log_level(logging.WARNING).build()
    return await NacosConfigService.create_config_service(config), await NacosNamingService.create_naming_service(config)


async def refused(call):
    try:
        await call
    except NacosException as error:
        return error.error_code
    raise AssertionError("it is not refused")


async def main():
    configs, naming = await services("ada", WRITER)
    assert await configs.publish_config(CHANGED)
    assert await configs.get_config(APP) == "a"
    assert await naming.register_instance(INSTANCE)
    reading, watching = await services("eve", READER)
    assert await reading.get_config(APP) == "a"
    assert await refused(reading.publish_config(CHANGED)) == NO_RIGHT
    assert await refused(watching.register_instance(INSTANCE)) == NO_RIGHT
    nobody, _ = await services("mallory", "secret")
    await refused(nobody.get_config(APP))


asyncio.run(asyncio.wait_for(main(), timeout=300))
print("accepted", flush=True)
# Exit explicitly, because refused clients keep retrying.
sys.exit(0)
