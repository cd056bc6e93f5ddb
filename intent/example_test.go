package intent_test

import (
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/intent"
)

// The payload has the exact bytes of the request body. Printing the intent omits them.
func ExamplePOST() {
	type Charge struct {
		Amount int `json:"amount"`
	}
	in := intent.POST("payments", "/charges", Charge{Amount: 1799})
	in = in.WithAction("order-1729", "charge") // a worker does this for you
	fmt.Printf("%s\n", in.Payload)
	fmt.Println(in)
	// Output:
	// {"amount":1799}
	// "order-1729/charge" POST "payments" (15 bytes)
}

// New is for a program that sends its requests itself. Equal values have equal payloads.
func ExampleNew() {
	in := intent.New("order-1729", "mail", map[string]any{"to": "ann", "cc": nil})
	fmt.Printf("%s %s %v\n", in.Action, in.Payload, in.Check())
	// Output: order-1729/mail {"cc":null,"to":"ann"} <nil>
}

// A login code that can't be sent within five minutes is not sent at all.
func ExampleIntent_expires() {
	in := intent.POST("sms", "/messages", map[string]string{"to": "+15550100", "text": "Your code is 1729."})
	in.Expires = time.Now().Add(5 * time.Minute)
	fmt.Println(in.Check())
	// Output: <nil>
}

// Check rejects credentials, which must not get into the log. Target.Auth adds them instead.
func ExampleIntent_Check() {
	in := intent.POST("payments", "/charges", nil).WithHeader("Authorization", "Bearer 123")
	err := in.Check()
	fmt.Println(errors.Is(err, intent.ErrInvalid))
	fmt.Println(err)
	// Output:
	// true
	// invalid intent: header "Authorization" may carry a credential, which can't be recorded; set it in Target.Auth, or on the request that you pass to Claim.Do
}

// Canonical returns the same bytes for equal values.
func ExampleCanonical() {
	a, _ := intent.Canonical([]byte(`{"to": "ann", "cc": []}`))
	b, _ := intent.Canonical(map[string]any{"cc": []string{}, "to": "ann"})
	fmt.Printf("%s\n%t\n", a, intent.Digest(a) == intent.Digest(b))
	// Output:
	// {"cc":[],"to":"ann"}
	// true
}
