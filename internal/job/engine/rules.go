package engine

// This file has the nftables rules of the job's network namespace.

import (
	"net"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// addRules lets the job's namespace forward only the connections that the engine opens, with the job's address
// as their source. The engine's root can send any packet, and must not be able to pose as another host.
func addRules() error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyINet, Name: "narwhal_engine"})
	conn.FlushTable(table)

	forward := conn.AddChain(&nftables.Chain{
		Table: table, Name: "forward", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookForward,
		Priority: nftables.ChainPriorityFilter, Policy: new(nftables.ChainPolicyDrop),
	})
	nat := conn.AddChain(&nftables.Chain{
		Table: table, Name: "nat", Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting,
		Priority: nftables.ChainPriorityNATSource,
	})
	output := conn.AddChain(&nftables.Chain{
		Table: table, Name: "output", Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookOutput,
		Priority: nftables.ChainPriorityNATDest,
	})

	accept := &expr.Verdict{Kind: expr.VerdictAccept}
	known := inState(expr.CtStateBitESTABLISHED | expr.CtStateBitRELATED)
	opened := append(fromEngine(), inState(expr.CtStateBitNEW)...)
	conn.AddRule(&nftables.Rule{Table: table, Chain: forward, Exprs: append(known, accept)})
	conn.AddRule(&nftables.Rule{Table: table, Chain: forward, Exprs: append(opened, accept)})
	conn.AddRule(&nftables.Rule{Table: table, Chain: nat, Exprs: append(fromEngine(), &expr.Masq{})})
	conn.AddRule(&nftables.Rule{Table: table, Chain: output, Exprs: redirectPublished()})
	return conn.Flush()
}

// redirectPublished sends the job's TCP connections to a port that the engine has chosen, at the address of its bridge, to the
// engine. Testcontainers uses that address if it does not get TESTCONTAINERS_HOST_OVERRIDE. The other ports are the host's.
func redirectPublished() []expr.Any {
	const addressOffset, portOffset = 16, 2 // of the destination, in the headers of IPv4 and TCP
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.NFPROTO_IPV4}},
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_TCP}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: addressOffset, Len: net.IPv4len},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: net.ParseIP(bridgeGateway).To4()},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: portOffset, Len: 2},
		&expr.Cmp{Op: expr.CmpOpGte, Register: 1, Data: binaryutil.BigEndian.PutUint16(firstPublishedPort)},
		&expr.Immediate{Register: 1, Data: net.ParseIP(engineAddress).To4()},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1},
	}
}

// fromEngine matches the packets that have arrived from the engine.
func fromEngine() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte(jobLink + "\x00")},
	}
}

// inState matches the packets whose connection has one of the given states.
func inState(states uint32) []expr.Any {
	zero := make([]byte, 4)
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeySTATE, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(states), Xor: zero},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: zero},
	}
}
