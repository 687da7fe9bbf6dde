package node

import "github.com/codepr/narwhal/agent"

// openBroker creates the RabbitMQ clients that every node runs, if the node has a broker.
func (n *node) openBroker() (err error) {
	if n.cfg.Intake.AMQP == "" {
		return nil
	}
	log := n.log.With("part", "agent")
	n.broker = agent.Broker{URL: n.cfg.Intake.AMQP, Name: n.cfg.Name}
	if n.publisher, err = agent.NewPublisher(n.broker, log); err != nil {
		return err
	}
	n.relay = agent.NewRelay(agent.RelayConfig{
		Publisher: n.publisher, Leader: agent.LeaderQueue{Client: commitClient{n.peers}}, Changed: n.reviseReport, Log: log,
		HasLeader: func() bool {
			_, _, ok := n.cluster.Leader()
			return ok
		},
	})
	return nil
}
