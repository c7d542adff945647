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

// The node is this program itself, as the first process of new namespaces for
// processes, mounts and the network. It runs the daemons, and they run the pods.
// When it ends, the kernel kills every process of the cluster, and drops its
// mounts and its network. So down has one process to kill, and nothing to unmount.

// startNode starts the node, detached from this process and its terminal.
func startNode(ctx context.Context, s settings) error {
	listeners, err := listen(forwards(s.identity))
	if err != nil {
		return err
	}
	defer closeAll(listeners)
	out, err := os.Create(s.log("node"))
	if err != nil {
		return err
	}
	defer out.Close()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	node := exec.Command(self, "node")
	node.Stdout, node.Stderr, node.ExtraFiles = out, out, listeners
	node.SysProcAttr = &syscall.SysProcAttr{
		Setsid:     true,
		Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET,
		// With this field, Go also keeps the node's mounts from reaching the machine.
		Unshareflags: syscall.CLONE_NEWNS,
	}
	if err := node.Start(); err != nil {
		return fmt.Errorf("making namespaces: %w", err)
	}
	return await(ctx, 30*time.Second, func(context.Context) error {
		_, err := nodeProcess(s.layout)
		return err
	})
}

// runNode is the node's main. It runs until it is killed.
func runNode(s settings) error {
	if os.Getpid() != 1 {
		return errors.New("only up starts a node: elsewhere it would change the machine's mounts and network")
	}
	// The descriptor stays open: the lock tells others that the node runs.
	lock, err := syscall.Open(s.nodeLock(), syscall.O_CREAT|syscall.O_RDWR|syscall.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	if err := syscall.FcntlFlock(uintptr(lock), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK}); err != nil {
		return fmt.Errorf("another node runs: %w", err)
	}
	if err := errors.Join(serveForwards(forwards(s.identity)), makeMounts(), makeNetwork()); err != nil {
		return err
	}
	return supervise(s)
}

// makeMounts gives the node its own list of processes, and its own folders where
// the kubelet, containerd and CNI write whatever they are told.
func makeMounts() error {
	if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mounting /proc: %w", err)
	}
	for _, folder := range []string{"/run/containerd", "/var/lib/cni", "/var/lib/kubelet", "/var/log/containers"} {
		if err := errors.Join(os.MkdirAll(folder, 0o755), syscall.Mount("tmpfs", folder, "tmpfs", 0, "mode=755")); err != nil {
			return fmt.Errorf("mounting %s: %w", folder, err)
		}
	}
	return nil
}

// supervise starts all daemons, and starts again each one that ends. So they need
// no order: a kubelet gives up while containerd doesn't respond, and tries again.
func supervise(s settings) error {
	running := make(map[int]daemon)
	start := func(d daemon) error {
		pid, err := d.start(s.layout)
		running[pid] = d
		return err
	}
	for _, d := range daemons(s) {
		if err := start(d); err != nil {
			return err
		}
	}
	for {
		// The first process also inherits each orphan, such as containerd's shims.
		pid, err := syscall.Wait4(-1, nil, 0, nil)
		if err != nil && !errors.Is(err, syscall.EINTR) {
			return err
		}
		if d, isDaemon := running[pid]; isDaemon {
			delete(running, pid)
			log.Printf("%s ended, and starts again: see %s", d.name, s.log(d.name))
			time.Sleep(time.Second)
			if err := start(d); err != nil {
				return err
			}
		}
	}
}

var errNoNode = errors.New("the node doesn't run")

// nodeProcess returns the id of the node's process, or errNoNode. The kernel
// names the holder of the lock, so the id is never that of an earlier process.
func nodeProcess(l layout) (int, error) {
	file, err := os.Open(l.nodeLock())
	if errors.Is(err, fs.ErrNotExist) {
		return 0, errNoNode
	}
	if err != nil {
		return 0, err
	}
	defer file.Close()
	lock := syscall.Flock_t{Type: syscall.F_WRLCK}
	switch err := syscall.FcntlFlock(file.Fd(), syscall.F_GETLK, &lock); {
	case err != nil:
		return 0, err
	case lock.Type == syscall.F_UNLCK:
		return 0, errNoNode
	case lock.Pid <= 1:
		// To kill(2) these ids mean a whole group, or all processes.
		return 0, errors.New("the node runs where this process can't see it, such as in another container")
	}
	return int(lock.Pid), nil
}

// awaitOnNode is await for something that can't come once the node has ended.
func awaitOnNode(ctx context.Context, l layout, limit time.Duration, ready func(context.Context) error) error {
	return await(ctx, limit, func(ctx context.Context) error {
		if _, err := nodeProcess(l); err != nil {
			return finalError{err}
		}
		return ready(ctx)
	})
}
