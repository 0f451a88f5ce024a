import os

from quorate_client import Client, Event

with Client(os.environ.get("QUORATE_SERVER", "127.0.0.1:7300")) as client:
    counter = client.group("demo/counter")
    with counter.watch() as watch:
        print(counter.submit("add 1").text)
        print(next(item.text for item in watch if isinstance(item, Event)))
    print(counter.query("get").text)
