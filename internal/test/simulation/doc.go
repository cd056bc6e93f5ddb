// Package simulation tests the library with many kinds of faults at once, in random combinations.
//
// Workers and programs that use package recovery crash, freeze and take over each other's jobs.
// Callers time out, and actions expire or are canceled. Operators resolve holds, pause the target,
// and stop actions. The store loses and delays appends. A gateway in front of the service sends its
// own error responses, before or after it has forwarded a request. Webhooks are lost or delivered
// twice. TestFleet adds deployments, replicas that never call Run, and jobs that ignore their errors.
// In TestRun, only recovery.Run and recovery.RunOnce recover. In TestWrapped, all calls go through
// Worker.Wrap.
//
// Each run has its own seed, and uses the simulated time of testing/synctest. Effects are counted
// in the service's own ledger, never in the log: see world.check and world.verify. The package
// contains only tests.
package simulation
