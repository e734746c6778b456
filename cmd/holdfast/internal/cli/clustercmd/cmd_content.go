package clustercmd

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
	"github.com/holdfast-cluster/holdfast/placement"
)

// nodeTimeoutMax is the longest ?timeout= that a node accepts.
const nodeTimeoutMax = 10 * time.Minute

// ContentCommand returns the command `holdfast content`.
func ContentCommand(a *kit.Access) *cobra.Command {
	cmd := kit.Group("content", "Store and fetch the content of a chain",
		"  holdfast content put web site.tar\n  holdfast content get web copy.tar")
	cmd.AddCommand(contentPutCommand(a), contentGetCommand(a))
	return cmd
}

func contentPutCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "put CHAIN FILE",
		Short: "Store a file as the content of a chain",
		Long: `Stores a file, or standard input ("-"), as the content of a chain. The chain is created if it does
not exist. When the command returns, a majority of the desired copies is on disk (write_copies
changes that). The others follow. In a cluster of one node, a new chain gets one copy by default.`,
		Example: "  holdfast content put web site.tar\n  tar c site | holdfast content put web - --desired 2",
	}
	why := kit.ReasonFlag(cmd)
	desired := cmd.Flags().Int("desired", 3, "`NUMBER` of copies that a new chain should have")
	cmd.Flags().String("from", "", "`NODE` whose existing data is adopted first, if the chain is new and nodes have different data for it")
	match := cmd.Flags().String("if-match", "", "replace only content with this `SHA256`")
	token := cmd.Flags().Uint64("token", 0, "`NUMBER`: fencing token of the chain's owner, which alone may write while there is one")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		f, size, err := openContent(cmd.Context(), s, args[1], cmd.InOrStdin())
		if err != nil {
			return err
		}
		defer f.Close()
		opts := []client.CallOption{client.Because(*why)}
		if *token != 0 {
			opts = append(opts, client.AsOwner(*token))
		}
		var created *api.Chain
		if *match != "" { // there must be a chain with content
			opts = append(opts, client.IfSHA256(*match))
		} else if created, err = ensureChain(s, cmd, args[0], size, *desired, *why); err != nil {
			return err
		}
		if created != nil && created.Content != nil && !cmd.Flags().Changed("from") {
			return api.NewProblem(api.Exists, "nodes already had data for chain %s, which it has adopted (see holdfast chain show %s); run the command again to replace that data", created.ID, created.ID)
		}
		if timeout, err := cmd.Flags().GetDuration("timeout"); err == nil && timeout > 0 {
			opts = append(opts, client.Within(min(timeout, nodeTimeoutMax)))
		}
		put, err := s.PutContent(cmd.Context(), args[0], f, size, opts...)
		if err != nil {
			if created != nil {
				takeBack(cmd.Context(), s, created)
			}
			return err
		}
		if created != nil && created.Spec.Desired != nil && *created.Spec.Desired < *desired {
			s.Hint("the cluster has one node, so the chain has only 1 copy; after adding nodes, run:\n"+
				"  holdfast chain update %s --desired %d", args[0], *desired)
		}
		return s.Say("stored %s in chain %s, so far on %s; to see all copies: holdfast chain show %s",
			kit.FormatBytes(put.Size), args[0], kit.List(put.Holders), args[0])
	})
	return cmd
}

// openContent opens a file and returns its size. Standard input is first written to a
// temporary file, as the API needs the size.
func openContent(
	ctx context.Context, s *kit.Session, name string, stdin io.Reader,
) (f *os.File, size int64, err error) {
	if name != "-" {
		if f, err = os.Open(name); err != nil {
			return nil, 0, kit.Usage("FILE: %w", err)
		}
	} else if f, err = spool(ctx, s, stdin); errors.As(err, new(*api.Problem)) {
		return nil, 0, err
	} else if err != nil {
		return nil, 0, fmt.Errorf("writing standard input to a temporary file: %w", err)
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = kit.Usage("FILE: %s is not a file; use - for standard input", name)
	}
	if err != nil {
		f.Close()
		return nil, 0, err
	}
	return f, info.Size(), nil
}

// spool copies r to a file that is deleted when it is closed.
func spool(ctx context.Context, s *kit.Session, r io.Reader) (*os.File, error) {
	f, err := os.CreateTemp("", "holdfast-put-")
	if err != nil {
		return nil, err
	}
	err = os.Remove(f.Name())
	if err == nil {
		err = copyContent(ctx, s, f, r)
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// SpoolUnasked is how much of standard input is read before the cluster is asked for its limit.
const SpoolUnasked = 1 << 20

// copyContent copies standard input, and stops at content_size_max, so that an endless one does not
// fill the disk.
func copyContent(ctx context.Context, s *kit.Session, to io.Writer, from io.Reader) error {
	size, err := io.Copy(to, io.LimitReader(from, SpoolUnasked))
	if err != nil || size < SpoolUnasked {
		return err
	}
	cfg, err := s.Config(ctx)
	if problem, ok := errors.AsType[*api.Problem](err); err != nil && (!ok || !kit.Refused(problem)) {
		// The servers may be back when the input ends, or reaches the default limit.
		rest := placement.DefaultConfig().ContentSizeMax - size
		more, copyErr := io.Copy(to, io.LimitReader(from, rest))
		if copyErr != nil || more < rest {
			return copyErr
		}
		size += more
		cfg, err = s.Config(ctx)
	}
	if err != nil {
		return err
	}
	more, err := io.Copy(to, io.LimitReader(from, cfg.ContentSizeMax+1-size))
	if err == nil && size+more > cfg.ContentSizeMax {
		const text = "standard input has more than %d bytes, which is content_size_max"
		return api.NewProblem(api.TooLarge, text, cfg.ContentSizeMax)
	}
	return err
}

// ensureChain creates a chain for size bytes. It returns nil if the chain exists.
func ensureChain(
	s *kit.Session, cmd *cobra.Command, id string, size int64, desired int, why string,
) (*api.Chain, error) {
	_, err := s.Chain(cmd.Context(), id)
	if !kit.IsCode(err, api.UnknownChain) {
		return nil, err
	}
	cfg, err := s.Config(cmd.Context())
	if err != nil {
		return nil, err
	}
	if size > cfg.ContentSizeMax {
		return nil, api.NewProblem(api.TooLarge, "the content has %d bytes, content_size_max is %d", size, cfg.ContentSizeMax)
	}
	if !cmd.Flags().Changed("desired") && hasOneNode(cmd.Context(), s) {
		desired = 1
	}
	from, _ := cmd.Flags().GetString("from")
	created, err := s.PutChain(cmd.Context(), id, api.Spec{Desired: &desired}, client.CreateOnly(), client.Because(why), client.From(from))
	if kit.IsCode(err, api.Exists) {
		return nil, nil // created since
	}
	return created, err
}

// hasOneNode reports whether the cluster is known to have a single node. One that is being founded
// has its voters before it has its nodes.
func hasOneNode(ctx context.Context, s *kit.Session) bool {
	if status, err := s.Status(ctx); err != nil || len(status.Voters) > 1 {
		return false
	}
	nodes, err := s.Nodes(ctx)
	return err == nil && len(nodes) == 1
}

// takeBackPatience limits the time that a failed or interrupted command cleans up.
const takeBackPatience = 5 * time.Second

// takeBack deletes a chain that was created for an upload which failed. If the chain has
// content, the upload succeeded without an answer, and the chain stays.
func takeBack(ctx context.Context, s *kit.Session, created *api.Chain) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), takeBackPatience)
	defer cancel()
	_, err := s.DeleteEmptyChain(ctx, created.ID, "the upload of its first content failed", client.IfGeneration(created.Generation))
	if err != nil && !kit.IsCode(err, api.UnknownChain) && !kit.IsCode(err, api.StaleContent) {
		fmt.Fprintf(s.Program.Stderr,
			"chain %s was created for this content and may still be there: see holdfast chain show %s\n", created.ID, created.ID)
	}
}

func contentGetCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get CHAIN [FILE]",
		Short: "Fetch the content of a chain",
		Long: `Fetches the content of a chain and checks its SHA-256. FILE is created when the content is complete
and correct. Without FILE, or with "-", the content goes to standard output.`,
		Example: "  holdfast content get web copy.tar\n  holdfast content get web | tar t",
	}
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		opts := []client.CallOption{at()}
		if timeout, err := cmd.Flags().GetDuration("timeout"); err == nil && timeout > 0 && cmd.Flags().Changed("timeout") {
			opts = append(opts, client.Within(min(timeout, nodeTimeoutMax)))
		}
		content, err := s.Content(cmd.Context(), args[0], opts...)
		if err != nil {
			return err
		}
		defer content.Close()
		if len(args) == 1 || args[1] == "-" {
			return copyVerified(plaintext.Raw(s.Program.Stdout), content)
		}
		err = kit.WriteWhole(args[1], 0o666, os.Rename, func(f *os.File) error { return copyVerified(f, content) })
		if err != nil {
			return err
		}
		s.Hint("%s is %s, sha256 %s", args[1], kit.FormatBytes(content.Size), content.SHA256)
		return nil
	})
	return cmd
}

// copyVerified copies content, and returns an error if the hash is wrong.
func copyVerified(to io.Writer, content *client.Content) error {
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(to, sum), content)
	if err != nil {
		return fmt.Errorf("the content ended after %s: %w; try again", kit.FormatBytes(n), err)
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != strings.ToLower(content.SHA256) {
		return fmt.Errorf("the received content is damaged (sha256 %s, not %s): do not use it, try again", got, content.SHA256)
	}
	return nil
}
