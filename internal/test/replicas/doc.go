// Package replicas runs three processes of a program that uses recovery.Send and recovery.Run on
// one log, and stops them with SIGTERM and SIGKILL while their requests are in flight. Effects are
// counted at a service that doesn't deduplicate. The package has only tests.
package replicas
