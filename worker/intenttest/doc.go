// Package intenttest provides a fake service and an in-memory log for testing programs that use
// intentlog. The service can lose requests and responses, leave an effect pending, and crash the
// worker. A typical test injects a fault, runs the program, and checks the number of effects:
//
//	pay := intenttest.NewService(t, provider.Stripe())
//	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"payments": pay.Target()}})
//	pay.Next(intenttest.LoseResponse)
//	err := buy(t.Context(), w, "order-1729")
//	// err == nil, and len(pay.Effects()) == 1
//
// # SDKs
//
// The service works with the Go SDKs for all built-in contracts. Either point the SDK at
// [Service.URL], or leave the SDK as it is in production and tell the service which URL it uses:
//
//	chat := intenttest.NewService(t, provider.Slack())
//	chat.Base = "https://slack.com/api"
//
// The default responses contain an ID and little else. Set [Service].Body if your program reads
// other fields, or expects a stream.
package intenttest
