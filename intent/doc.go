// Package intent defines the request of an action: which service to call, and with which
// bytes.
//
//	in := intent.POST("payments", "/charges", Charge{Amount: 1799})
//
// The [Intent] is recorded before the request is sent. A retry sends the same bytes under the
// same ID. A program that sends its requests itself names the action too, with
// [Intent.WithAction] or [New].
package intent
