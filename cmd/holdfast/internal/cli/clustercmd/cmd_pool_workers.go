package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

const workerHelp = `

WORKER is one session, POOL:ID, or a name. A name stands for all workers that have it, also for
those that join later, so it outlasts a restart.`

// chosenWorkers are the workers that the arguments POOL and WORKER stand for.
type chosenWorkers struct {
	pool, worker string
	*api.WorkerList
}

func chooseWorkers(ctx context.Context, s *kit.Session, pool, worker string) (chosenWorkers, error) {
	l, err := s.FindWorkers(ctx, pool, worker)
	return chosenWorkers{pool, worker, l}, err
}

// String returns the subject of a sentence about the workers, in the singular.
func (c chosenWorkers) String() string {
	switch {
	case len(c.Workers) == 1 && c.Workers[0].Node == c.worker:
		return "worker " + c.worker + inParentheses(string(c.Workers[0].Name))
	case len(c.Workers) == 0 && strings.HasPrefix(c.worker, c.pool+":"):
		return "worker " + c.worker
	}
	return "each worker named " + quoted(c.worker)
}

func (c chosenWorkers) chains() (n int) {
	for i := range c.Workers {
		n += c.Workers[i].Chains
	}
	return n
}

// eligibilityCall is a method of the client that cordons, drains or uncordons workers.
type eligibilityCall func(context.Context, string, string, api.WorkerAct, ...client.CallOption) (*api.Done, error)

// setEligibility calls set with the arguments POOL and WORKER, and returns those workers.
func setEligibility(ctx context.Context, s *kit.Session, set eligibilityCall, args []string, act api.WorkerAct) (
	chosenWorkers, error,
) {
	if args[1] == "" {
		return chosenWorkers{}, kit.Usage("WORKER is empty")
	}
	if _, err := set(ctx, args[0], args[1], act); err != nil {
		return chosenWorkers{}, err
	}
	return chooseWorkers(ctx, s, args[0], args[1])
}

func absentFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("absent", false, "accept a name that no worker has at present")
}

func poolCordonCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "cordon POOL WORKER",
		Short:   "Stop giving chains to a worker",
		Long:    "Stops giving chains to a worker. It keeps those that it owns." + workerHelp,
		Example: "  holdfast pool cordon rooms rooms:57\n  holdfast pool cordon rooms web-3 --reason \"disk errors\"",
	}
	absent := absentFlag(cmd)
	return a.Act(cmd, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		act := api.WorkerAct{Absent: *absent, Reason: api.NullString(why)}
		chosen, err := setEligibility(ctx, s, s.CordonWorker, args, act)
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("%s gets no new chains; those it owns stay", chosen), nil
	})
}

func poolUncordonCommand(a *kit.Access) *cobra.Command {
	return a.Act(&cobra.Command{
		Use:     "uncordon POOL WORKER",
		Short:   "Give chains to a cordoned or draining worker again",
		Long:    "Ends the cordon or the drain of a worker." + workerHelp,
		Example: "  holdfast pool uncordon rooms web-3 --reason \"disk replaced\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		chosen, err := setEligibility(ctx, s, s.UncordonWorker, args, api.WorkerAct{Reason: api.NullString(why)})
		if err != nil {
			return "", err
		}
		text := fmt.Sprintf("%s can get chains again", chosen)
		for _, h := range chosen.Holds {
			if len(chosen.Workers) == 1 && string(chosen.Workers[0].Name) == h.Name {
				text += fmt.Sprintf("\nlater workers with its name are still %s; to end that: holdfast pool uncordon %s %s",
					h.Eligibility, chosen.pool, shell.Name(h.Name))
			}
		}
		return text, nil
	})
}

func poolDrainCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain POOL WORKER",
		Short: "Move all chains off a worker",
		Long: `Hands the chains of a worker over to others, gives it no new ones, and waits until it owns none. A
chain that fits on no other worker stays; the command then says why, and the exit code is 3. The
drain goes on without this command, until "holdfast pool uncordon".` + workerHelp,
		Example: "  holdfast pool drain rooms web-3 --reason \"old machine\"\n  holdfast pool drain rooms rooms:57 --no-wait",
	}
	absent := absentFlag(cmd)
	noWait := cmd.Flags().Bool("no-wait", false, "only start the drain")
	return a.Act(cmd, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		act := api.WorkerAct{Absent: *absent, Reason: api.NullString(why)}
		chosen, err := setEligibility(ctx, s, s.DrainWorker, args, act)
		if err != nil {
			return "", err
		}
		if *noWait {
			return fmt.Sprintf("%s is draining; to follow it: holdfast pool show %s", chosen, chosen.pool), nil
		}
		err = waitWorkersDrained(ctx, s, chosen)
		return fmt.Sprintf("%s is drained: it owns no chain, and gets none", chosen), err
	})
}

// waitWorkersDrained waits until the workers own nothing. It fails if no chain leaves for longer than a
// hand-over may take, or for a few seconds while one has nowhere to go.
func waitWorkersDrained(ctx context.Context, s *kit.Session, chosen chosenWorkers) error {
	_, limit, err := handoverTimes(ctx, s, chosen.pool)
	if err != nil {
		return err
	}
	left := chosen.chains()
	moved := time.Now()
	unblocked := moved
	return poll(ctx, s, func() (string, error) {
		now, err := chooseWorkers(ctx, s, chosen.pool, chosen.worker)
		if err != nil || now.chains() == 0 {
			return "", err
		}
		if !slices.ContainsFunc(now.Workers, func(w api.Worker) bool { return w.Eligibility == "draining" }) {
			return "", fmt.Errorf("the drain of worker %s was called off; to see by whom: holdfast audit", now.worker)
		}
		blocked := ""
		for i := range now.Workers {
			blocked = cmp.Or(blocked, now.Workers[i].DrainBlocked)
		}
		if now.chains() < left {
			moved = time.Now()
		}
		if now.chains() < left || blocked == "" {
			unblocked = time.Now()
		}
		left = now.chains()
		owns := fmt.Sprintf("worker %s still owns %s", now.worker, plural.Of(left, "chain"))
		switch {
		case time.Since(unblocked) > ownerSlack:
			return "", api.NewProblem(api.IneligibleTarget, "%s: %s; the drain goes on, so start another worker, "+
				"or end it: holdfast pool uncordon %s %s", owns, blocked, now.pool, shell.Name(now.worker))
		case time.Since(moved) > limit:
			return "", fmt.Errorf("%s, and none has left for %s; the drain goes on; to see why: holdfast pool show %s",
				owns, kit.FormatSpan(limit), now.pool)
		case blocked != "":
			return owns + ": " + blocked, nil
		}
		return owns, nil
	})
}

func poolEvictCommand(a *kit.Access) *cobra.Command {
	return a.Act(&cobra.Command{
		Use:   "evict POOL WORKER",
		Short: "Take all chains from a worker at once, and end its session",
		Long: `Takes all chains from a worker that hangs or misbehaves, without the time for a hand-over. Others
get them as soon as it has stopped them, or its lease has ended. A process that still runs joins
again as a new worker; to keep chains away from that one, cordon its name first.

WORKER is POOL:ID, or a name that only one worker has.`,
		Example: "  holdfast pool evict rooms rooms:57 --reason \"it hangs\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		if args[1] == "" {
			return "", kit.Usage("WORKER is empty")
		}
		chosen, err := chooseWorkers(ctx, s, args[0], args[1])
		if err != nil {
			return "", err
		}
		if len(chosen.Workers) == 1 { // so that a repeated request cannot hit its successor; else the cluster refuses
			chosen.worker = chosen.Workers[0].Node
		}
		_, err = s.EvictWorker(ctx, chosen.pool, chosen.worker, why)
		return fmt.Sprintf("%s is evicted, and loses %s", chosen, plural.Of(chosen.chains(), "chain")), err
	})
}
