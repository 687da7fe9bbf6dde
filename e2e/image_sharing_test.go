package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/registrytest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestImagesArePulledOnce runs three nodes, each with its own engine.
func TestImagesArePulledOnce(t *testing.T) {
	t.Parallel()
	needs.Packages(t, "registry")
	needs.Docker(t)
	upstream, err := registrytest.StartUpstream(t.Context(), 3)
	must(t, err)
	t.Cleanup(func() { must(t, upstream.Close()) })
	tc := cluster(t, testcluster.Options{
		Executor: "docker", Engines: upstream.Engines, Args: []string{"--warm", "0", "--job-firewall=false"},
	})
	c, r := anyNode(t, tc), repository(t)
	push := func(t *testing.T, name string) registrytest.Pushed {
		layer, err := registrytest.RandomLayer(8 << 20)
		must(t, err)
		pushed, err := upstream.Push(t.Context(), name, layer)
		must(t, err)
		return pushed
	}
	const header = "resources: {cpu: 200m, memory: 64Mi}\njobs:\n"
	first := push(t, "acme/first:1")

	t.Run("three nodes at once", func(t *testing.T) {
		file := "image: " + first.Name + "\n" + header
		for _, n := range tc.Nodes {
			file += fmt.Sprintf("  %[1]s: {labels: {node: %[1]s}, steps: [{command: 'true'}]}\n", n.Name)
		}
		b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, file)).ID)
		wantStatus(t, b, fsm.Passed)
		var logs string
		for _, n := range tc.Nodes {
			logs += logText(t, c, job(t, b, n.Name).ID)
		}
		if sent := upstream.TakeSent(); sent > first.Size*11/10 || strings.Count(logs, "copying 2 of the 2 layers") != 2 {
			t.Errorf("the registry sent %d bytes for an image of %d:\n%s", sent, first.Size, logs)
		}
	})

	t.Run("the image of a later job is pulled early", func(t *testing.T) {
		later := push(t, "acme/later:1")
		created := trigger(t, c, r, commit(t, r, header+
			"  wait: {image: '"+first.Name+"', labels: {node: n1}, steps: [{command: 'sleep 600'}]}\n"+
			"  later: {image: '"+later.Name+"', needs: [wait], steps: [{command: 'true'}]}\n"))
		engine, err := upstream.Engines[0].Client()
		must(t, err)
		defer func() { _ = engine.Close() }()
		await(t, "the image to be pulled", func(ctx context.Context) (bool, error) {
			_, err := engine.ImageInspect(ctx, later.Name)
			return err == nil, err
		})
		awaitRunning(t, c, created.ID, "wait")
		_, err = c.CancelBuild(deadline(t, waitTimeout), created.ID)
		must(t, err)
		wantStatus(t, awaitEnd(t, c, created.ID), fsm.Canceled)
	})
}
