// Package diskfault injects disk faults into a process at a chosen system call. It can
// fail the call, perform it and report a failure, tear a write, or kill the process.
//
//	ops, err := diskfault.Run(cmd, dir, func(op diskfault.Op) diskfault.Fault {
//		if op.N == 17 {
//			return diskfault.Fault{Errno: syscall.EIO}
//		}
//		return diskfault.Fault{}
//	})
//
// Run uses ptrace and seccomp, so the real program runs on the real kernel. It numbers
// the calls across all threads, because goroutines move between threads; strace's
// injection counts for each thread. It requires Linux on amd64.
//
// The tests of this package apply it to sqlitestore.
package diskfault
