package clustercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/specs"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	adoptShown    = 3   // examples of chains whose copies differ
	adoptIDMax    = 60  // columns of a chain id in examples
	beforeAnyName = " " // sorts before every chain id
)

// Adoption is the result of `chain adopt`, as -o json prints it.
type Adoption struct {
	Chains  int                `json:"chains"` // found
	Copies  int                `json:"copies"`
	Bytes   int64              `json:"bytes"`
	Nodes   int                `json:"nodes"`
	Refused []api.AdoptedChain `json:"refused"`
	// Conflicts are chains whose copies differ, where --node decides which one is right.
	Conflicts  []api.AdoptedChain `json:"conflicts"`
	Afterwards *api.Forecast      `json:"afterwards"`
	DryRun     bool               `json:"dry_run"`
	Adopted    int                `json:"adopted"`
	// WithAcks are the chains that adapters have copies of.
	WithAcks []api.AdoptedChain `json:"with_acks,omitempty"`

	asked api.AdoptRequest
}

func chainAdoptCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "adopt",
		Short: "Create chains for data that nodes already have",
		Long: `Creates chains for data that nodes had before they joined the cluster. Each copy that a node has
reported, and whose chain does not exist, becomes a copy of a new chain. (With --runner external,
your program reports the copies.) By default a new chain should have as many copies as were found.

Use --dry-run first. It shows what was found, and what the cluster would do afterwards. To delay
that, run "holdfast freeze" before you adopt, and "holdfast thaw" when you are ready. You can repeat
the command at any time.

If the copies of a chain differ, or have no hash to compare, the chain is left out, and the exit
code is 3 (0 with --dry-run). Decide which copy is right. The others are kept, but not used.
  one chain:            holdfast chain create CHAIN --from NODE
  all chains of a node: holdfast chain adopt --node NODE (its copies win)

The copies of an adapter become a database, which waits for "holdfast chain grant". It gets
the last spec that their nodes have recorded, with its acks and labels. --desired and --acks replace
those two. For another spec: holdfast chain create CHAIN --acks K --label port=N`,
		Example: "  holdfast chain adopt --dry-run\n  holdfast chain adopt --reason \"takeover of the old fleet\"\n" +
			"  holdfast chain adopt --prefix tenant- --desired 2\n  holdfast chain adopt --node n1 --dry-run",
	}
	why := kit.ReasonFlag(cmd)
	node := cmd.Flags().String("node", "", "only chains of this `NODE`; where copies differ, its copy is the right one")
	prefix := cmd.Flags().String("prefix", "", "only chains whose id begins with this `TEXT`")
	desired := cmd.Flags().Int("desired", 0,
		"`NUMBER` of copies that each chain should have, 1 to 9 (default: as recorded, or as many as were found)")
	acks := cmd.Flags().Int("acks", 0,
		"`NUMBER` of acks for the copies of adapters (default: as recorded; else 1, or 0 if there can be no replica)")
	dry := cmd.Flags().Bool("dry-run", false, "only show what would be done")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		r := api.AdoptRequest{Node: api.NullString(*node), Prefix: api.NullString(*prefix), Reason: api.NullString(*why)}
		if cmd.Flags().Changed("desired") {
			r.Desired = desired
		}
		if cmd.Flags().Changed("acks") {
			r.Acks = acks
		}
		return adopt(cmd.Context(), s, r, *dry)
	})
	return cmd
}

// adopt shows what can be adopted and, unless dry, adopts it.
func adopt(ctx context.Context, s *kit.Session, r api.AdoptRequest, dry bool) error {
	done := &Adoption{DryRun: dry, Refused: []api.AdoptedChain{}, Conflicts: []api.AdoptedChain{}, asked: r}
	if err := findAdoptions(ctx, s, done); err != nil {
		return err
	}
	if !s.JSON {
		if err := s.Print(done.writeFound); err != nil {
			return err
		}
	}
	var failed error
	if !dry && done.Chains > len(done.Refused) {
		done.Refused = []api.AdoptedChain{}
		failed = eachAdoption(ctx, s, r, false, done.take)
	}
	if s.JSON {
		if err := json.NewEncoder(s.Program.Stdout).Encode(done); err != nil {
			return err
		}
	} else if failed == nil {
		if err := s.Print(done.writeDone); err != nil {
			return err
		}
	}
	switch {
	case failed != nil:
		return fmt.Errorf("%w; %s adopted so far, run it again for the rest", failed, plural.Of(done.Adopted, "chain"))
	case !dry && len(done.Refused) > 0:
		return api.NewProblem(api.Code(done.Refused[0].Code), "left out %d of %s", len(done.Refused),
			plural.Of(done.Chains, "chain"))
	}
	return nil
}

// findAdoptions asks what would be adopted, and what the cluster would do then.
func findAdoptions(ctx context.Context, s *kit.Session, d *Adoption) error {
	size, err := stateSize(ctx, s)
	if err != nil {
		return err
	}
	nodes := map[string]bool{}
	err = eachAdoption(ctx, s, d.asked, true, func(page *api.Adoption) {
		d.Afterwards = cmp.Or(d.Afterwards, page.Afterwards)
		for i := range page.Chains {
			reserveAdopted(&size, &page.Chains[i])
			d.find(&page.Chains[i], nodes)
		}
	})
	if err != nil || d.asked.Node == "" || d.Chains == 0 {
		return err
	}
	// Only the answer for all nodes says where copies differ. Without its first page it
	// needs no forecast, which is expensive.
	all := d.asked
	all.Node, all.After = "", beforeAnyName
	return eachAdoption(ctx, s, all, true, func(page *api.Adoption) {
		for _, c := range page.Chains {
			if api.Code(c.Code) == api.CopiesDiffer && slices.Contains(c.Nodes, string(d.asked.Node)) {
				d.Conflicts = append(d.Conflicts, c)
			}
		}
	})
}

// reserveAdopted adds a chain that would be adopted to size, or gives it the refusal of the quota.
func reserveAdopted(size *fsm.Size, c *api.AdoptedChain) {
	if c.Code != "" {
		return
	}
	spec, err := placement.Spec{Desired: c.Desired, Acks: c.Acks}.Normalize()
	if c.Spec != nil {
		spec, err = specs.Read(c.Spec, func(*placement.Spec) error { return nil })
	}
	if err != nil || size.Reserve(placement.ChainID(c.ID), &spec) {
		return
	}
	c.Code = api.NullString(api.QuotaExceeded)
	c.Detail = api.NullString(size.Refusal())
	c.Desired = 0
}

// eachAdoption calls take with each page of an adoption.
func eachAdoption(ctx context.Context, s *kit.Session, r api.AdoptRequest, dry bool, take func(*api.Adoption)) error {
	r.DryRun = dry
	for {
		page, err := s.AdoptChains(ctx, r, client.Within(bulkTimeout))
		if err != nil {
			return err
		}
		take(page)
		if r.After = page.Next; r.After == "" {
			return nil
		}
	}
}

func (d *Adoption) find(c *api.AdoptedChain, nodes map[string]bool) {
	d.Chains++
	d.Copies += len(c.Nodes)
	d.Bytes += c.Size * int64(len(c.Nodes))
	for _, n := range c.Nodes {
		nodes[n] = true
	}
	d.Nodes = len(nodes)
	if c.Acks != nil {
		d.WithAcks = append(d.WithAcks, *c)
	}
	if c.Code != "" {
		d.Refused = append(d.Refused, *c)
	}
}

func (d *Adoption) take(page *api.Adoption) {
	for _, c := range page.Chains {
		if c.Code == "" {
			d.Adopted++
		} else {
			d.Refused = append(d.Refused, c)
		}
	}
}
