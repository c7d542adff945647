/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// The node process is this binary, re-executed as PID 1 of new PID, mount and network namespaces.
// It supervises the daemons, which run the pods. When it exits, the kernel kills every process of
// the cluster and releases its mounts and network interfaces. "down" therefore has only one process
// to kill and nothing to unmount.

const daemonRestartDelay = time.Second

var errNodeNotRunning = errors.New("the node process is not running")

// startNode starts the node process, detached from this process and its terminal, and waits until
// it holds its lock.
func startNode(ctx context.Context, cfg clusterConfig) error {
	listeners, err := listenOnHostPorts(portForwards(cfg.clusterIdentity))
	if err != nil {
		return err
	}
	defer closeFiles(listeners)

	logFile, err := os.Create(cfg.logFile("node"))
	if err != nil {
		return err
	}
	defer logFile.Close()

	executable, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find own executable: %w", err)
	}
	cmd := exec.Command(executable, "node")
	cmd.Stdout = logFile
	cmd.Stderr = logFile
	cmd.ExtraFiles = listeners
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Setsid:     true,
		Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET,
		// With CLONE_NEWNS in Unshareflags, Go also makes all mounts private, so the node's mounts
		// do not propagate to the host.
		Unshareflags: syscall.CLONE_NEWNS,
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start node process in new namespaces: %w", err)
	}

	return retry(ctx, 30*time.Second, func(context.Context) error {
		_, err := findNodePID(cfg.layout)
		return err
	})
}

// runNode is the entry point of the node process. It runs until it is killed.
func runNode(cfg clusterConfig) error {
	if os.Getpid() != 1 {
		return errors.New(`the node process must be started by "up": it would modify the host's mounts and network`)
	}

	// The file is never closed. Its lock is how findNodePID detects a running node.
	lockFD, err := syscall.Open(cfg.nodeLockFile(), syscall.O_CREAT|syscall.O_RDWR|syscall.O_CLOEXEC, 0o600)
	if err != nil {
		return fmt.Errorf("open %s: %w", cfg.nodeLockFile(), err)
	}
	lock := syscall.Flock_t{Type: syscall.F_WRLCK}
	if err := syscall.FcntlFlock(uintptr(lockFD), syscall.F_SETLK, &lock); err != nil {
		return fmt.Errorf("another node process is running: %w", err)
	}

	err = errors.Join(
		startPortForwards(portForwards(cfg.clusterIdentity)),
		setUpMounts(),
		setUpNetwork(),
	)
	if err != nil {
		return err
	}
	return superviseDaemons(cfg)
}

// setUpMounts mounts /proc for the new PID namespace. It also mounts a tmpfs on each directory that
// the kubelet, containerd and CNI write to regardless of their configuration.
func setUpMounts() error {
	if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}

	for _, dir := range []string{"/run/containerd", "/var/lib/cni", "/var/lib/kubelet", "/var/log/containers"} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("create mount point: %w", err)
		}
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"); err != nil {
			return fmt.Errorf("mount %s: %w", dir, err)
		}
	}
	return nil
}

// superviseDaemons starts all daemons and restarts any that exits. This makes the startup order
// irrelevant: for example, the kubelet exits and is restarted until containerd responds.
func superviseDaemons(cfg clusterConfig) error {
	daemonsByPID := make(map[int]daemon)
	startDaemon := func(d daemon) error {
		pid, err := d.start(cfg.layout)
		if err != nil {
			return err
		}
		daemonsByPID[pid] = d
		return nil
	}

	for _, d := range nodeDaemons(cfg) {
		if err := startDaemon(d); err != nil {
			return err
		}
	}

	for {
		// As PID 1, this process also reaps orphans, such as containerd's shims.
		pid, err := syscall.Wait4(-1, nil, 0, nil)
		if err != nil && !errors.Is(err, syscall.EINTR) {
			return fmt.Errorf("wait for child processes: %w", err)
		}
		d, isDaemon := daemonsByPID[pid]
		if !isDaemon {
			continue
		}

		delete(daemonsByPID, pid)
		// printDiagnostics searches the node's log for this path.
		log.Printf("%s exited, restarting it: see %s", d.name, cfg.logFile(d.name))
		time.Sleep(daemonRestartDelay)
		if err := startDaemon(d); err != nil {
			return err
		}
	}
}

// findNodePID returns the PID of the node process, or errNodeNotRunning. It queries the kernel for
// the holder of the node lock, so the result cannot be stale, as a PID file can.
func findNodePID(l layout) (int, error) {
	file, err := os.Open(l.nodeLockFile())
	if errors.Is(err, fs.ErrNotExist) {
		return 0, errNodeNotRunning
	}
	if err != nil {
		return 0, err
	}
	defer file.Close()

	lock := syscall.Flock_t{Type: syscall.F_WRLCK}
	if err := syscall.FcntlFlock(file.Fd(), syscall.F_GETLK, &lock); err != nil {
		return 0, fmt.Errorf("query lock on %s: %w", l.nodeLockFile(), err)
	}
	if lock.Type == syscall.F_UNLCK {
		return 0, errNodeNotRunning
	}
	// Never pass a PID of 1 or less to kill(2): it would signal init, a process group or all processes.
	if lock.Pid <= 1 {
		return 0, errors.New("the node process is not visible from this PID namespace (is it in another container?)")
	}
	return int(lock.Pid), nil
}
