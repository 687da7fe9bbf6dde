package executor

// This file has the calls to systemd. With the systemd cgroup driver, limits must be properties of a unit: systemd
// overwrites values that were written to its cgroups directly, for example on `systemctl daemon-reload`.

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	systemd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"
)

// systemdTimeout is more than systemd needs to respond, even during a reload.
const systemdTimeout = 30 * time.Second

// withSystemd calls do with a new connection to the system's manager. A kept connection would not survive a restart of
// systemd or of the bus.
func withSystemd(ctx context.Context, do func(context.Context, *systemd.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, systemdTimeout)
	defer cancel()
	conn, err := systemd.NewWithContext(ctx)
	if err != nil {
		return fmt.Errorf("connect to systemd: %w", err)
	}
	defer conn.Close()
	return do(ctx, conn)
}

// runSystemdJob calls enqueue, which starts or stops a unit, and waits for the result.
func runSystemdJob(ctx context.Context, enqueue func(context.Context, *systemd.Conn, chan<- string) (int, error)) error {
	return withSystemd(ctx, func(ctx context.Context, conn *systemd.Conn) error {
		results := make(chan string, 1)
		if _, err := enqueue(ctx, conn, results); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case result := <-results:
			if result != "done" {
				return fmt.Errorf("systemd reported %q", result)
			}
			return nil
		}
	})
}

// startSlice creates a transient slice with limits, or sets the limits if it exists. systemd deletes a transient slice
// when it is stopped, and does not keep it across a reboot.
func startSlice(ctx context.Context, name, description string, l limits) error {
	properties := append(l.unitProperties(), systemd.PropDescription(description))
	err := runSystemdJob(ctx, func(ctx context.Context, conn *systemd.Conn, results chan<- string) (int, error) {
		return conn.StartTransientUnitContext(ctx, name, "replace", properties, results)
	})
	if isSystemdError(err, "UnitExists") {
		return setUnitLimits(ctx, name, l)
	}
	if err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	return nil
}

// stopSlice stops a slice and the containers in it. A missing slice is not an error.
func stopSlice(ctx context.Context, name string) error {
	err := runSystemdJob(ctx, func(ctx context.Context, conn *systemd.Conn, results chan<- string) (int, error) {
		return conn.StopUnitContext(ctx, name, "replace", results)
	})
	if err != nil && !isSystemdError(err, "NoSuchUnit") {
		return fmt.Errorf("stop %s: %w", name, err)
	}
	return nil
}

// setUnitLimits sets the non-zero limits of a running slice or scope.
func setUnitLimits(ctx context.Context, name string, l limits) error {
	err := withSystemd(ctx, func(ctx context.Context, conn *systemd.Conn) error {
		return conn.SetUnitPropertiesContext(ctx, name, true, l.unitProperties()...)
	})
	if err != nil {
		return fmt.Errorf("set the limits of %s: %w", name, err)
	}
	return nil
}

// hostIsStopping reports whether systemd has begun to shut the host down.
func hostIsStopping(ctx context.Context) (bool, error) {
	var state string
	err := withSystemd(ctx, func(ctx context.Context, conn *systemd.Conn) error {
		property, err := conn.SystemStateContext(ctx)
		if err != nil {
			return err
		}
		return property.Value.Store(&state)
	})
	return state == "stopping", err
}

// killMode returns the KillMode of the service whose cgroup is dir, or "" if it is unknown.
func killMode(ctx context.Context, dir string) (mode string) {
	service := filepath.Base(dir)
	args := []string{"show", "--property=KillMode", "--value", "--", service}
	if strings.Contains(filepath.Dir(dir), "/user@") { // the system's manager would report the default for a user's unit
		args = append([]string{"--user"}, args...)
	} else if withSystemd(ctx, func(ctx context.Context, conn *systemd.Conn) error {
		property, err := conn.GetServicePropertyContext(ctx, service, "KillMode")
		if err != nil {
			return err
		}
		return property.Value.Store(&mode)
	}) == nil {
		return mode
	}
	ctx, cancel := context.WithTimeout(ctx, systemdTimeout)
	defer cancel()
	output, err := exec.CommandContext(ctx, "systemctl", args...).Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(output))
}

func isSystemdError(err error, name string) bool {
	refusal, ok := errors.AsType[dbus.Error](err)
	return ok && refusal.Name == "org.freedesktop.systemd1."+name
}

// unitProperties returns the non-zero limits as properties of a unit.
func (l limits) unitProperties() (list []systemd.Property) {
	add := func(want int64, name string, value int64) {
		if want > 0 {
			list = append(list, systemd.Property{Name: name, Value: dbus.MakeVariant(uint64(value))})
		}
	}
	add(l.memory, "MemoryMax", l.memory)
	add(l.memory, "MemorySwapMax", 0)
	add(l.cpu, "CPUQuotaPerSecUSec", (l.cpu+9)/10*10_000) // round up, because a reload keeps only whole percents
	add(l.shares, "CPUWeight", l.weight())
	add(l.pids, "TasksMax", l.pids)
	return list
}
