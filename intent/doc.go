// Package intent describes a request that has a side effect: which service to call, and with which
// bytes.
//
//	in := intent.POST("payments", "/charges", Charge{Amount: 1799})
//
// An [Intent] is written to the log before the request is sent. After a crash, recovery therefore
// knows that the request may have arrived, and a retry sends exactly the same bytes.
//
// "payments" is a target: the name under which you configure a service's URL, credentials and
// contract. Each intent is recorded as an action, such as "charge", within a job, which is your
// unit of work, such as "order-1729". Together they form the action's ID, "order-1729/charge".
// Worker.Do takes the two names as arguments. With package recovery, set them with
// [Intent.WithAction].
//
// If an SDK builds the request for you, describe it with a [Pattern] instead.
package intent
