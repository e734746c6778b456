// A program that uses only the client that @hey-api/openapi-ts has generated in ./holdfast.
// TestGeneratedClient compiles it, runs it, and compares what it prints.
import * as holdfast from "./holdfast";
import { client } from "./holdfast/client.gen";

declare const process: { env: Record<string, string | undefined> };

async function main(): Promise<void> {
  client.setConfig({ baseUrl: process.env.HOLDFAST_ADDR });
  const path = { id: "orders" };
  const body: holdfast.ChainPut = { spec: { desired: 1, labels: { team: "a" }, cooldown: "90s" } };

  const refused = await holdfast.putChain({ path, body });
  console.log("putChain without a token:", refused.response?.status, refused.error?.code);

  client.setConfig({ auth: process.env.HOLDFAST_TOKEN });
  const created = await holdfast.putChain({ path, body, headers: { "If-None-Match": "*" } });
  console.log("putChain:", created.response?.status, created.data?.id, "content", created.data?.content);

  const bytes = Uint8Array.from({ length: 100_000 }, (_, i) => i % 251);
  const put = await holdfast.putContent({ path, body: new Blob([bytes]), query: { timeout: "30s" } });
  console.log("putContent:", put.response?.status, put.data?.size, "bytes on", put.data?.holders.join());

  const got = await holdfast.getContent({ path, throwOnError: true });
  const back = new Uint8Array(await got.data.arrayBuffer());
  const same = back.length === bytes.length && back.every((b, i) => b === bytes[i]);
  console.log("getContent:", got.response.status, back.length, "bytes, the same:", same);

  const part = await holdfast.getContent({ path, headers: { Range: "bytes=10-12" }, throwOnError: true });
  console.log("getContent of a range:", part.response.status, new Uint8Array(await part.data.arrayBuffer()).join());

  const chain = await holdfast.getChain({ path, throwOnError: true });
  const { health, spec, content } = chain.data;
  console.log("getChain:", chain.response.status, health, spec.cooldown, "hash matches:", content?.sha256 === put.data?.sha256);

  const ifMatch = { "If-Match": chain.response.headers.get("ETag") ?? "" };
  for (const desired of [2, 3]) {
    const changed = await holdfast.putChain({ path, body: { spec: { ...spec, desired } }, headers: ifMatch });
    console.log("putChain with If-Match:", changed.response?.status, changed.data?.spec.desired ?? changed.error?.code);
  }

  const list = await holdfast.listChains({ query: { limit: 10 }, throwOnError: true });
  console.log("listChains:", list.response.status, list.data.chains.map((c) => c.id).join(), "next", list.data.next);
}

void main();
