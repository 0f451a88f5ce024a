"""Tests permissions on a secured cluster with nacos-sdk-python 3.

Arguments: the servers, ada's write token, eve's read token, a cache directory.
"""

import asyncio
import logging
import sys

from v2.nacos import (
    ClientConfigBuilder,
    ConfigParam,
    GRPCConfig,
    NacosConfigService,
    NacosNamingService,
    RegisterInstanceParam,
)
from v2.nacos.common.nacos_exception import NacosException

SERVERS, WRITER, READER, DIRECTORY = sys.argv[1:5]
FORBIDDEN = 403
# Long, because the machine may be heavily loaded.
REQUEST_TIMEOUT_MS = 60_000

APP = ConfigParam(data_id="python-users", group="clients")
CHANGED = ConfigParam(data_id="python-users", group="clients", content="a")
INSTANCE = RegisterInstanceParam(service_name="python-users", group_name="clients", ip="127.0.0.1", port=80)


async def services(user, password):
    directory = f"{DIRECTORY}/{user}"
    builder = ClientConfigBuilder().server_address(SERVERS).log_dir(directory).cache_dir(directory)
    builder.grpc_config(GRPCConfig(grpc_timeout=REQUEST_TIMEOUT_MS))
    config = builder.username(user).password(password).log_level(logging.WARNING).build()
    config_service = await NacosConfigService.create_config_service(config)
    return config_service, await NacosNamingService.create_naming_service(config)


async def refusal_code(call):
    try:
        await call
    except NacosException as error:
        return error.error_code
    raise AssertionError("the call was not refused")


async def main():
    configs, naming = await services("ada", WRITER)
    assert await configs.publish_config(CHANGED)
    assert await configs.get_config(APP) == "a"
    assert await naming.register_instance(INSTANCE)
    reading, watching = await services("eve", READER)
    assert await reading.get_config(APP) == "a"
    assert await refusal_code(reading.publish_config(CHANGED)) == FORBIDDEN
    assert await refusal_code(watching.register_instance(INSTANCE)) == FORBIDDEN
    unauthenticated, _ = await services("mallory", "secret")
    await refusal_code(unauthenticated.get_config(APP))


asyncio.run(asyncio.wait_for(main(), timeout=300))
print("accepted", flush=True)
# Exit explicitly, because refused clients keep retrying.
sys.exit(0)
