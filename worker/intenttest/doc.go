// Package intenttest provides a fake service and an in-memory log for testing programs that use
// intentlog. The service can lose requests and responses, leave an effect pending, and crash a
// Worker. A typical test injects a fault, runs the program, and checks the number of effects:
//
//	pay := intenttest.NewService(t, provider.Stripe())
//	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"payments": pay.Target()}})
//	pay.Next(intenttest.LoseResponse)
//	err := buy(t.Context(), w, "order-1729")
//	// err == nil, and len(pay.Effects()) == 1
//
// # Without a Worker
//
// The service also works with package recovery. Pass [Service.Target] to Send and RunOnce, and use
// memstore.New for the log. With Claim.Do, send your request to [Service.URL].
//
// Set the contract's Lookup before you call [NewService], and pass a nil lookup to RunOnce. The
// service replaces that Lookup with its own, and can't answer one that you pass to RunOnce.
//
// [Open], [Reopen] and [Crash] are only for a Worker. To test what package recovery does after a
// crash, call Record and leave its claim unused. Then call RunOnce with Options.Alone, so that it
// doesn't skip the job. For a request that took effect without your program learning of it, use
// [LoseResponse].
//
// # SDKs
//
// The service works with the Go SDKs for the built-in contracts, although Adyen's is untested.
// Either point the SDK at [Service.URL], or leave the SDK as it is in production and tell the
// service which URL it uses:
//
//	chat := intenttest.NewService(t, provider.Slack())
//	chat.Base = "https://slack.com/api"
//
// The default responses contain an ID and little else. Set [Service].Body if your program reads
// other fields, or expects a stream.
package intenttest
