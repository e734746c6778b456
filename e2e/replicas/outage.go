package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/holdfast-cluster/holdfast/api/client"
)

// endureOutage kills all servers of an example, and the machine of a replica of t1. Clients connect through
// HAProxy all the while, and none of their writes may fail.
func (u *user) endureOutage(ctx context.Context) error {
	replica, err := replicaOf(ctx, "t1")
	if err != nil {
		return err
	}
	if err := await(ctx, func() error { return u.writeOnce(ctx) }); err != nil {
		return err
	}
	kill := fmt.Sprintf("kill -9 $(cat %q/machines/{s1,s2,s3,%s}/pid)", u.dir, replica)
	if _, err := u.shell(ctx, kill); err != nil {
		return err
	}
	var writes int
	var failures []error
	for began := time.Now(); time.Since(began) < u.outage && sleep(ctx, hurryPace); writes++ {
		if err := u.writeOnce(ctx); err != nil {
			failures = append(failures, fmt.Errorf("after %.1fs: %w", time.Since(began).Seconds(), err))
		}
	}
	log.Printf("%d of %d writes failed in %v without the servers and %s", len(failures), writes, u.outage, replica)
	return errors.Join(failures[:min(len(failures), 3)]...)
}

// writeOnce makes a confirmed write on a new connection.
func (u *user) writeOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	s, err := u.store.dial(ctx, endpoint{address: "127.0.0.1:" + u.ports + "1", user: u.user})
	if err != nil {
		return err
	}
	defer s.close()
	_, err = s.write(ctx, 3)
	return err
}

// replicaOf waits until a chain has a primary and two replicas that follow it, and returns one of those.
func replicaOf(ctx context.Context, name string) (node string, err error) {
	c, err := client.New([]string{"127.0.0.1:7401"})
	if err != nil {
		return "", err
	}
	defer c.Close()
	err = await(ctx, func() error {
		chain, err := c.Chain(ctx, name)
		if err != nil {
			return err
		}
		following := 0
		for _, held := range chain.Replication.Copies {
			current := chain.Owner != nil && held.Position != nil && held.Position.Token == chain.Owner.Token
			if current && held.Member && held.Role == "replica" {
				node = held.Node
				following++
			}
		}
		if following < 2 {
			return fmt.Errorf("%d replicas follow the primary of %s", following, name)
		}
		return nil
	})
	return node, err
}
