package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// nodeWriter follows code that defines store. Its argument is the first value.
const nodeWriter = `
// The command appends a value to the list, and changes nothing if it is repeated.
const once = "if redis.call('SADD', 'seen', ARGV[1]) == 1 then redis.call('RPUSH', 'writes', ARGV[1]) end";
for (let value = Number(process.argv[2]); ; value++) {
  if (await store("eval", once, 0, value)) console.log(String(value));
  await sleep(50);
}
`

// These define store, which reports whether a write is confirmed. The first two follow the manual's code.
const (
	storeByManual = `
const store = (...command) => write(...command).then(() => true);
`
	// Each write is a retry: another process, or another connection of a pool, has sent it before.
	storeAgain = `
const other = redis.duplicate().on("error", console.error);
async function store(...command) {
  await other.call(...command).catch(console.error);
  await write(...command);
  return true;
}
`
	storeByDefaults = `
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";

const redis = new Redis(process.env.REDIS_URL).on("error", console.error);
const store = (...command) =>
  redis.call(...command).then(() => redis.wait(1, 1000)).then((replicas) => replicas >= 1, console.error);
`
)

// redisWriters returns clients with ioredis: the manual's, for first attempts and for retries, and one with the
// default options. Since Redis 7.2, another naive one retries without the manual's PUBLISH.
func (b *bench) redisWriters(ctx context.Context) ([]writer, error) {
	safe, err := b.recipe("Write and retry")
	if err != nil {
		return nil, err
	}
	modules := filepath.Join(b.root, "bin", "ioredis", "node_modules")
	if _, err := os.Stat(modules); err != nil {
		return nil, fmt.Errorf("ioredis is missing: run `make ioredis`: %w", err)
	}
	if err := os.Symlink(modules, b.file("node_modules")); err != nil {
		return nil, err
	}
	version, err := exec.CommandContext(ctx, cmp.Or(os.Getenv("REDIS_SERVER"), "redis-server"), "--version").Output()
	if err != nil {
		return nil, fmt.Errorf("asking redis-server for its version: %w", err)
	}
	log.Printf("%s", version)

	type program struct {
		name, code string
		naive      bool
	}
	programs := []program{
		{name: "ioredis", code: safe + storeByManual},
		{name: "ioredis-retry", code: safe + storeAgain},
		{name: "ioredis-defaults", code: storeByDefaults, naive: true},
	}
	if !strings.Contains(string(version), " v=7.0.") {
		code := strings.Replace(safe, `["publish", "confirm", ""]`, `["ping"]`, 1) + storeAgain
		programs = append(programs, program{name: "ioredis-retry-naive", code: code, naive: true})
	}
	const url = "REDIS_URL=redis://:" + clientPassword + "@127.0.0.1:" + retriesPort
	var writers []writer
	for _, p := range programs {
		file := b.file(p.name + ".mjs")
		if err := os.WriteFile(file, []byte(p.code+nodeWriter), 0o644); err != nil {
			return nil, err
		}
		writers = append(writers, writer{name: p.name, command: []string{"env", url, "node", file}, naive: p.naive})
	}
	return writers, nil
}
