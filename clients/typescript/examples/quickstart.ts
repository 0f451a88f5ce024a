import { Client } from "quorate-client";

const client = new Client(process.env.QUORATE_SERVER ?? "127.0.0.1:7300");
const counter = client.group("demo/counter");
const watch = await counter.watch();
console.log((await counter.submit("add 1")).text);
const { value: item } = await watch.next();
if (item?.type === "event") console.log(item.text);
console.log((await counter.query("get")).text);
await client.close();
