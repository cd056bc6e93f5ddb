package receipttest_test

import (
	"context"
	"fmt"

	"github.com/intentlog/intentlog/receipt/receipttest"
)

// The service processes a delayed request although a retry was processed before it.
func ExampleProbe() {
	s := newService(checkOnEntry)
	report, err := receipttest.Probe(context.Background(), s.describe("http://tickets.test", inProcess{s}), nil)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Print(report)
	// Output:
	// service:  http://tickets.test
	//   kept        same key, same bytes              1 effect, same receipt
	//   kept        same key, different bytes         different bytes ended conflict, same receipt
	//   kept        concurrent duplicates             1 effect after 8 concurrent requests, 4 times, same receipt
	//   BROKEN      delayed request                   2 effects: the delayed request ignored that its key was used
	//   kept        lookup while in flight            absent
	//   kept        lookup after the commit           confirmed, 8 times
	//   kept        lookup of an unknown key          absent
	//   kept        lookup without credentials        unknown (auth): status 401
	//   kept        crash between effect and receipt  1 effect after the crash (request unknown), 1 after the retry, same receipt
	//   kept        key expiry                        1 effect after 23h45m36s, 2 after 24h14m24s, same receipt
	// contract: requests must not be repeated
	// lookup:   may be used
	// missing:  delayed request: 2 effects: the delayed request ignored that its key was used
}
