// Package provider has the contracts of well-known services:
//
//	targets := intentlog.Targets{"stripe": {Contract: provider.Stripe(), Auth: intentlog.Bearer(key)}}
//
// A contract declares only what the service documents, and each function links to its sources.
// The folder testdata lists the responses of each service, with what they prove. The contracts
// are tested against those tables, not against the services. If your service guarantees more,
// modify the returned Contract.
//
// Most services have no idempotency keys. After a lost response, their actions are held unless a
// lookup finds the effect, or Target.InDoubt decides. Where there are keys, they belong to an
// account: a retry with the credentials of another account is a new request.
//
// Each contract tells the service's own responses from those of a gateway, by a header or by the
// shape of the body. A proxy in between must pass both on.
//
// # Lookups
//
// A lookup finds an effect only if the request carries the action's ID, JOB/NAME, in the place
// that the contract names. If it finds nothing, that proves nothing: the service's reads may lag,
// and others may have deleted the object.
//
// # Payments
//
// With [Stripe], [PayPal] and [Adyen], a payment that is only accepted is pending. Worker.Run
// polls it where the service allows that, and Worker.Report takes the object of a webhook. The
// program must know which action an event is about. After a report, the receipt's Body is the
// reported object, whose shape may differ from that of a response.
package provider
