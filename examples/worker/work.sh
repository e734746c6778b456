#!/bin/sh
# A process for one chain (docs/build/workers.md). Run: holdfast run --pool POOL -- ./work.sh
trap 'echo "stopped $HOLDFAST_CHAIN"; exit' TERM # finish and save: the next owner waits for it
echo "started $HOLDFAST_CHAIN with token $HOLDFAST_OWNER_TOKEN"
while true; do sleep 1 & wait; done
