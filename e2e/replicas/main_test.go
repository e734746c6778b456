//go:build linux

package main

import (
	"fmt"
	"testing"
	"time"
)

// A plan has one list for each store, with the jobs that the options ask for.
func TestPlan(t *testing.T) {
	for _, c := range []struct {
		options options
		want    string
	}{
		{options{stores: "redis,postgres", faults: 1}, "[[redis-holdfast] [postgres-holdfast]]"},
		{options{stores: "redis", faults: 1, rivals: true}, "[[redis-holdfast redis-sentinel]]"},
		{options{stores: "redis,postgres", faults: 1, systems: "patroni"}, "[[postgres-patroni]]"},
		{options{stores: "redis", retries: 1}, "[[redis-retries]]"},
		{options{stores: "redis", faults: 1, outage: time.Minute}, "[[redis-example]]"},
		{
			options{stores: "redis", faults: 1, examples: true, retries: 1},
			"[[redis-holdfast redis-example redis-retries]]",
		},
	} {
		c.options.tenantCount, c.options.lease = 1, time.Second
		lists, err := c.options.plan()
		if got := fmt.Sprint(lists); err != nil || got != c.want {
			t.Errorf("the plan is %s (%v), want %s", got, err, c.want)
		}
	}
}
