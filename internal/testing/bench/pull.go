package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/codepr/narwhal/internal/testing/registrytest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// pull measures the bytes that a registry sends when three nodes, each with its own engine, need a new image of MB
// megabytes at the same time. It repeats that on a cluster that does not share images.
func pull(ctx context.Context, b *bench) error {
	logf("building narwhal")
	if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
		return err
	}
	if err := b.measurePull(ctx, "", true); err != nil {
		return err
	}
	return b.measurePull(ctx, "unshared_", false)
}

func (b *bench) measurePull(ctx context.Context, prefix string, share bool) (err error) {
	logf("starting a registry, and three nodes with their own engines and --share-images=%t", share)
	upstream, err := registrytest.StartUpstream(ctx, 3)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, upstream.Close()) }()
	b.cluster, err = testcluster.Start(ctx, testcluster.Options{
		Binary: b.binary(), Dir: filepath.Join(b.dir, prefix+"nodes"), Executor: "docker", Engines: upstream.Engines,
		Args: []string{"--warm", "0", "--job-firewall=false", "--share-images=" + strconv.FormatBool(share)},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.cluster.Close()) }()
	if b.client, err = b.cluster.Client(); err != nil {
		return err
	}
	layers := make([]v1.Layer, 4)
	for i := range layers {
		if layers[i], err = registrytest.RandomLayer(int64(envInt("MB", 100)) * 1e6 / int64(len(layers))); err != nil {
			return err
		}
	}
	pushed, err := upstream.Push(ctx, "bench/large:1", layers...)
	if err != nil {
		return err
	}
	yml := "image: " + pushed.Name + "\nresources: {cpu: 500m, memory: 64Mi}\njobs:\n"
	for _, n := range b.cluster.Nodes {
		yml += fmt.Sprintf("  %[1]s: {labels: {node: %[1]s}, steps: [{command: 'true'}]}\n", n.Name)
	}
	start := time.Now()
	if _, err := b.build(ctx, yml, prefix+"pull"); err != nil {
		return err
	}
	printMetric(prefix+"build_s", time.Since(start).Seconds())
	printMetric(prefix+"upstream_ratio", float64(upstream.TakeSent())/float64(pushed.Size))
	return nil
}
