package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
)

// brokerHealth groups the nodes by broker and by the state that they report for it.
func brokerHealth(reports []nodeReport) (groups []api.BrokerHealth) {
	for _, r := range reports {
		for _, b := range r.Brokers {
			state, reason := brokerState(b)
			i := slices.IndexFunc(groups, func(g api.BrokerHealth) bool {
				return g.Address == b.Address && g.State == state
			})
			if i < 0 {
				i = len(groups)
				groups = append(groups, api.BrokerHealth{Address: b.Address, State: state, Reason: reason})
			}
			groups[i].Nodes = append(groups[i].Nodes, r.name())
		}
	}
	for i, g := range groups {
		groups[i].Message = describeBroker(g)
	}
	return groups
}

func brokerState(b agent.BrokerStatus) (state api.BrokerState, reason string) {
	switch {
	case b.Alarm != "":
		return api.BrokerAlarm, b.Alarm
	case b.Error != "":
		return api.BrokerUnreachable, b.Error
	case b.Connected:
		return api.BrokerConnected, ""
	}
	return api.BrokerConnecting, ""
}

func describeBroker(b api.BrokerHealth) string {
	nodes := strings.Join(b.Nodes, ", ")
	switch b.State {
	case api.BrokerAlarm:
		return fmt.Sprintf("RabbitMQ at %s has an alarm (%s) and blocks messages from %s", b.Address, b.Reason, nodes)
	case api.BrokerUnreachable:
		return fmt.Sprintf("RabbitMQ at %s is unreachable from %s: %s", b.Address, nodes, b.Reason)
	}
	return fmt.Sprintf("RabbitMQ at %s: %s on %s", b.Address, b.State, nodes)
}

// checkBrokers reports the state of each broker. An unreachable one is only a warning while each node has another.
func checkBrokers(reports []nodeReport) (findings []api.Finding) {
	hasBroker := make(map[string]bool)
	var unconsumed []string
	for _, r := range reports {
		for _, b := range r.Brokers {
			hasBroker[r.name()] = hasBroker[r.name()] || b.Connected
			if b.Connected && !b.Consumed && !slices.Contains(unconsumed, b.Address) {
				unconsumed = append(unconsumed, b.Address)
			}
		}
	}
	const reconnect = "start the broker, or correct its address and credentials in --amqp"
	for _, b := range brokerHealth(reports) {
		lastBroker := slices.ContainsFunc(b.Nodes, func(n string) bool { return !hasBroker[n] })
		switch {
		case b.State == api.BrokerAlarm:
			findings = append(findings, failure("broker",
				"free memory or disk space on the broker; see `rabbitmq-diagnostics alarms`", "%s", b.Message))
		case b.State == api.BrokerConnected:
			findings = append(findings, ok("broker", "%s", b.Message))
		case b.State == api.BrokerUnreachable && lastBroker:
			findings = append(findings, failure("broker", reconnect, "%s", b.Message))
		default:
			findings = append(findings, warning("broker", reconnect, "%s", b.Message))
		}
	}
	for _, address := range unconsumed {
		findings = append(findings, warning("broker", "give every node the same --amqp",
			"the leader does not consume from RabbitMQ at %s, so nodes send it their commits directly", address))
	}
	return findings
}
