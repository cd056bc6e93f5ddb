// Package simulation tests the core with all kinds of faults at once. Workers and programs with
// their own loop crash, freeze and take over each other's jobs. Callers leave, actions expire or
// are canceled, and operators decide. The store loses and delays appends. A gateway in front of the
// service answers for it, before or after it has passed a request on. Webhooks get lost, or come
// twice. The package has only tests.
//
// Each run has its own seed and uses the simulated time of testing/synctest. Effects are counted in
// the service's own ledger: see world.check and world.verify.
package simulation
