package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/bootstraptoken"
)

const rotationPollInterval = 200 * time.Millisecond

// rotationSteps describes the unfinished phases of a key rotation.
var rotationSteps = map[fsm.RotationPhase]string{
	fsm.RotationDistributing: "1/4 sending the new keys to the nodes",
	fsm.RotationActivating:   "2/4 switching to the new keys",
	fsm.RotationReencrypting: "3/4 re-encrypting secrets",
	fsm.RotationRetiring:     "4/4 retiring the old keys",
}

func keysCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Rotate the cluster's keys, or create a bootstrap token",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(keysRotate(), keysBootstrapToken())
	return cmd
}

func keysBootstrapToken() *cobra.Command {
	return &cobra.Command{
		Use:   "bootstrap-token",
		Short: "Print a token for the nodes of a new cluster",
		Long: `Print a random token with which all nodes of a new cluster can start with the
same command line. This needs no running node. The cluster is created when all
hosts in --join are up. A node that loses its disk then joins it again.

Protect the token like the join token. It is valid until the keys are rotated.`,
		Example: "narwhal keys bootstrap-token > token",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), bootstraptoken.New())
			return err
		},
	}
}

func keysRotate() *cobra.Command {
	var r remote
	var yes bool
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "Replace the cluster's keys, the join token and the admin token",
		Long: `Replace the join token, the built-in admin token, the certificate authority, the
gossip key and the secrets key, for example after a node was removed or stolen.
Jobs keep running. Tokens from "narwhal token create" stay valid, and browser
sessions end. Nodes that are offline must rejoin with the new join token.

Without --yes, the command prints the plan and changes nothing. A rotation
continues if this command is interrupted or the leader fails.`,
		Example: `narwhal keys rotate
narwhal keys rotate --yes`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "rotate the keys instead of printing the plan")
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		if yes {
			return r.rotateKeys(ctx)
		}
		keys, err := r.client.Keys(ctx)
		if err == nil {
			err = r.print(keys, func(w io.Writer) { printKeyPlan(w, keys) })
		}
		if err == nil && keys.Plan.Refusal == "" && !r.machineReadable() {
			r.infof("nothing was changed; check that you trust every node that gets the new keys, then add --yes")
		}
		return err
	}))
}

func printKeyPlan(w io.Writer, keys api.Keys) {
	terminal.Row(w, "replaces", "join token, admin token, CA, gossip key, secrets key")
	terminal.Row(w, "values to re-encrypt", keys.Plan.Values)
	terminal.Row(w, "gets the new keys", listKeyNodes(keys.Plan.Nodes))
	terminal.Row(w, "offline, must rejoin", listKeyNodes(keys.Plan.MustRejoin))
	last := "never"
	if r := keys.Rotation; r != nil {
		last = fmt.Sprintf("%s by %s: %s", r.StartedAt.Local().Format(time.DateTime), r.By, r.Phase)
		if r.Reason != "" && !r.Phase.Ended() {
			last += ", paused"
		}
		if r.Reason != "" {
			last += " because " + r.Reason
		}
	}
	terminal.Row(w, "last rotation", last)
	if keys.Plan.Refusal != "" {
		terminal.Row(w, "cannot start now", keys.Plan.Refusal)
	}
}

func listKeyNodes(nodes []api.KeyNode) string {
	if len(nodes) == 0 {
		return "none"
	}
	names := make([]string, len(nodes))
	for i, n := range nodes {
		if names[i] = n.Name; n.Addr != "" {
			names[i] += " (" + n.Addr + ")"
		}
	}
	return strings.Join(names, ", ")
}

// rotateKeys starts a rotation and follows it to its end.
func (r *remote) rotateKeys(ctx context.Context) error {
	tokenFile, err := r.rotatedTokenFile()
	if err != nil {
		return err
	}
	pinsClusterCA := r.pinsClusterCA(ctx)
	keys, err := r.client.RotateKeys(ctx, client.NewKey())
	if err != nil {
		return err
	}
	r.infof("rotating the keys of %s", listKeyNodes(keys.Rotation.Nodes))
	if offline := keys.Rotation.MustRejoin; len(offline) > 0 {
		r.infof("offline, must rejoin afterwards: %s", listKeyNodes(offline))
	}
	rotation, err := r.followRotation(ctx, keys.Rotation, tokenFile)
	switch {
	case isUnauthorized(err):
		rotation.Phase = fsm.RotationRetiring
		r.infof("the old admin token is no longer valid, so the rotation has reached its last step; " +
			"to confirm its end, run `narwhal keys rotate` with the new token")
	case err != nil:
		return fmt.Errorf("%w\nthe rotation continues; run `narwhal keys rotate` to see its phase", err)
	case rotation.Phase == fsm.RotationAbandoned:
		return fmt.Errorf("the rotation was abandoned because %s\nthe old keys stay valid; "+
			"remove the cause, then run the command again", rotation.Reason)
	case rotation.Reason != "":
		return fmt.Errorf("the rotation is paused because %s\nthe cluster keeps working, and the old keys may still be valid; "+
			"the rotation continues when you remove the cause or stop that node", rotation.Reason)
	default:
		r.infof("rotated the keys; the new fingerprint is %s", rotation.Fingerprint)
	}
	r.printRotationAdvice(rotation, tokenFile)
	if pinsClusterCA {
		r.pinRotatedCA(ctx)
	}
	return r.print(rotation, func(io.Writer) {})
}

// rotatedTokenFile returns the local node's api-token file if it holds this command's token, and "" otherwise. The
// node replaces that file during a rotation.
func (r *remote) rotatedTokenFile() (string, error) {
	token, err := r.findToken()
	for _, path := range []string{r.tokenFile, filepath.Join(r.dataDir, "api-token")} {
		if filepath.Base(path) != "api-token" {
			continue
		}
		if stored, readErr := flags.ReadSecret(path); readErr == nil && stored == token {
			return path, err
		}
	}
	return "", err
}

// followRotation prints the progress of a rotation until it ends or is paused. It also returns the last known progress
// on error.
func (r *remote) followRotation(ctx context.Context, last *api.KeyRotation, tokenFile string) (*api.KeyRotation, error) {
	for shown := ""; !last.Phase.Ended() && last.Reason == ""; {
		if step := describeRotationStep(last); step != shown {
			shown = step
			r.infof("%s", step)
		}
		if !backoff.Sleep(ctx, rotationPollInterval) {
			return last, ctx.Err()
		}
		keys, err := r.client.Keys(ctx)
		if isUnauthorized(err) && tokenFile != "" {
			if err = r.useTokenFile(tokenFile); err == nil {
				keys, err = r.client.Keys(ctx)
			}
		}
		if err != nil {
			return last, err
		}
		if keys.Rotation == nil {
			return last, errors.New("the cluster has no record of the rotation")
		}
		last = keys.Rotation
	}
	return last, nil
}

func (r *remote) useTokenFile(path string) error {
	token, err := flags.ReadSecret(path)
	if err == nil {
		err = r.useToken(token)
	}
	return err
}

func describeRotationStep(rotation *api.KeyRotation) string {
	step := rotationSteps[rotation.Phase]
	offline := slices.DeleteFunc(slices.Clone(rotation.Nodes), func(n api.KeyNode) bool { return n.Online })
	if rotation.Phase == fsm.RotationDistributing && len(offline) > 0 {
		step += "; waiting for the return of " + listKeyNodes(offline)
	}
	return step
}

func (r *remote) printRotationAdvice(rotation *api.KeyRotation, tokenFile string) {
	where := "each node's data directory"
	if tokenFile != "" {
		where += ", such as " + filepath.Dir(tokenFile)
	}
	r.infof("the new tokens are in the files api-token and join-token in %s", where)
	if len(rotation.MustRejoin) > 0 {
		r.infof("must rejoin: %s; copy the new join-token there, and start each with --join HOST --token-file FILE",
			listKeyNodes(rotation.MustRejoin))
	}
	if strings.HasPrefix(r.addrs[0], "https://") {
		r.infof("with --tls auto, clients, browsers and forges must now trust the new CA; `narwhal ca` prints it")
	}
	r.infof("earlier backups contain the old keys; save a new one with `narwhal snapshot save`")
}

func isUnauthorized(err error) bool {
	var p *api.Problem
	return errors.As(err, &p) && p.Status == http.StatusUnauthorized
}
