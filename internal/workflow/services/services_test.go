package services

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// host stands for a service's name.
const host = "127.0.0.2"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// publish forwards one port of host, and returns the local port from job.services.
func publish(t *testing.T, p jobspec.Port) (local string, stop func()) {
	t.Helper()
	p.Service = host
	all, stop, err := Forward(t.Context(), []jobspec.Port{p}, expr.Map().With(host, expr.Strings(map[string]string{"id": "x"})))
	t.Cleanup(stop)
	if err != nil || all.Get(host, "id").String() != "x" {
		t.Fatalf("got %s, %v", all.Indented(), err)
	}
	return all.Get(host, "ports", strconv.Itoa(p.Port)).String(), stop
}

// loopbacks returns the loopback addresses that this host has.
func loopbacks() []string {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		return []string{"127.0.0.1"}
	}
	_ = l.Close()
	return []string{"127.0.0.1", "::1"}
}

func dial(t *testing.T, network, ip, port string) net.Conn {
	conn := must(net.Dial(network, net.JoinHostPort(ip, port)))
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	return conn
}

func TestTCP(t *testing.T) {
	service := must(net.Listen("tcp", host+":0"))
	defer func() { _ = service.Close() }()
	go func() { // it responds only after the end of the request
		for conn, err := service.Accept(); err == nil; conn, err = service.Accept() {
			go func() {
				request, _ := io.ReadAll(conn)
				_, _ = conn.Write(bytes.ToUpper(request))
				_ = conn.Close()
			}()
		}
	}()
	local, stop := publish(t, jobspec.Port{Port: service.Addr().(*net.TCPAddr).Port})
	idle := dial(t, "tcp", "127.0.0.1", local)
	for _, ip := range loopbacks() {
		conn := dial(t, "tcp", ip, local)
		must(conn.Write(bytes.Repeat([]byte("a"), 1<<20)))
		_ = conn.(*net.TCPConn).CloseWrite()
		if got := must(io.ReadAll(conn)); string(got) != strings.Repeat("A", 1<<20) {
			t.Errorf("%s: got %d bytes", ip, len(got))
		}
	}
	if _, err := net.Dial("tcp", "127.0.0.3:"+local); err == nil {
		t.Error("the port is open on another address")
	}
	stop()
	if _, err := idle.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("an open connection after stop: %v", err)
	}
}

func TestUDPResponsesReachTheirClients(t *testing.T) {
	service := must(net.ListenPacket("udp", host+":0"))
	defer func() { _ = service.Close() }()
	go func() {
		buf := make([]byte, 100)
		for n, from, err := service.ReadFrom(buf); err == nil; n, from, err = service.ReadFrom(buf) {
			_, _ = service.WriteTo(buf[:n], from)
		}
	}()
	local, _ := publish(t, jobspec.Port{Port: service.LocalAddr().(*net.UDPAddr).Port, UDP: true})
	for _, ip := range loopbacks() {
		for i := range 130 { // more clients than a port keeps
			conn, buf := dial(t, "udp", ip, local), make([]byte, 100)
			must(conn.Write([]byte(strconv.Itoa(i))))
			if got := buf[:must(conn.Read(buf))]; string(got) != strconv.Itoa(i) {
				t.Fatalf("client %d got %q", i, got)
			}
		}
	}
}

func TestPortInUse(t *testing.T) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	_, stop, err := Forward(t.Context(), []jobspec.Port{{Service: "db", Port: 5432, Local: l.Addr().(*net.TCPAddr).Port}}, expr.Map())
	stop()
	if err == nil || !strings.Contains(err.Error(), "service db") {
		t.Errorf("got %v", err)
	}
}
