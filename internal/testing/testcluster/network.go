package testcluster

import (
	"context"
	"errors"
	"fmt"
)

// Drop discards all packets from one node to another. The opposite direction is not affected.
func (c *Cluster) Drop(ctx context.Context, from, to *Node) error {
	return c.local.Drop(ctx, from.Node, to.Node)
}

// Isolate partitions n from all other nodes. The host can still reach it.
func (c *Cluster) Isolate(ctx context.Context, n *Node) error { return c.local.Isolate(ctx, n.Node) }

// DropRandom discards each packet between nodes with the given probability, from 0 to 1.
func (c *Cluster) DropRandom(ctx context.Context, probability float64) error {
	rule := []string{"-m", "statistic", "--mode", "random", "--probability", fmt.Sprint(probability), "-j", "DROP"}
	var errs []error
	for _, from := range c.Nodes {
		for _, to := range c.Nodes {
			if from != to {
				errs = append(errs, to.Namespace.Filter(ctx, from.Namespace, rule...))
			}
		}
	}
	return errors.Join(errs...)
}

// Heal removes all partitions, packet loss and delay.
func (c *Cluster) Heal(ctx context.Context) error {
	return errors.Join(c.local.Heal(ctx), c.closeQueues())
}

func (c *Cluster) closeQueues() error {
	var errs []error
	for _, q := range c.queues {
		errs = append(errs, q.Close())
	}
	c.queues = nil
	return errors.Join(errs...)
}
