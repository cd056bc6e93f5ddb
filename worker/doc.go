// Package worker sends requests with side effects, and recovers them in the background after a
// crash, a timeout or a lost response. A [Worker] records each request in a log before sending it,
// and sends it again only if that is safe:
//
//	w, err := worker.Open(ctx, log, &worker.Options{Targets: targets})
//	go w.Run(ctx)
//	r, err := w.Do(ctx, "order-1729", "charge", intent.POST("payments", "/charges", charge))
//
// A Worker follows the same rules as package [github.com/intentlog/intentlog/recovery], and either
// can finish what the other started. It adds rate limits, circuit breakers, alerts and the deletion
// of old jobs. Package [intentlog] explains the terms, and defines the targets and errors that both
// use.
//
// # Entry points
//
//   - [Worker.Wrap], [WithID] and [WithTarget] protect the writes of an existing client.
//   - [Worker.Do] performs one action, and [Worker.Enqueue] leaves it for Run to perform.
//   - [Worker.Call] performs one action through an existing SDK.
//   - [Worker.Job] runs a function with several actions, which can be resumed after a crash.
//   - [Worker.Report] records the result of a pending action from a webhook.
//   - [Worker.Cancel] withdraws an action that the service hasn't processed.
//   - [Worker.Resolve] records an operator's decision about a hold.
//
// The [guides] explain how to choose a contract, and how to deploy and operate a worker.
//
// [guides]: https://github.com/intentlog/intentlog/blob/main/README.md#guides
package worker
