// Package provider contains built-in contracts for well-known services, none of which has been
// tested against the live service. They are written from each service's documentation, and tested
// against sample responses. Before you rely on one, try your requests with it in the service's
// sandbox or a test account.
//
// A contract describes what a service guarantees and how to interpret its responses. Use one in a
// target:
//
//	targets := intentlog.Targets{"stripe": {Contract: provider.Stripe(), Auth: intentlog.Bearer(key)}}
//
// Each function documents the service's base URL, which the paths of intents are relative to, and
// links to its sources. A contract declares only what the service documents; if yours guarantees
// more, modify the returned value.
//
// Most services don't support idempotency keys. If a response from one of them is lost, the action
// is held for manual review, unless a lookup finds the effect or Target.InDoubt decides. Keys
// belong to an account, so a retry with another account's credentials is a new request. The guide
// to contracts lists the [failures that need manual review] with each service.
//
// Every contract distinguishes the service's own responses from a gateway's, by a header or by the
// shape of the body. A proxy in between must forward both, and a fake in a test must provide them.
// Package intenttest has a fake that works with all of these contracts.
//
// # Errors
//
// A rejected action is never sent again, and no operator is alerted, so a contract rejects an
// action only for errors that it knows to be final, such as a declined card or an invalid address.
// Other errors are handled as follows:
//
//   - If the service refuses requests for the time being, because of a rate limit for example,
//     recovery retries later. Some problems with your account need manual review instead.
//   - If Stripe or PayPal answers that the work is already done, as for an order that is already
//     captured, the action is held as a conflict.
//   - An error about the access to one resource, such as a queue or a sender, holds the action with
//     [receipt.ReasonForbidden]. Restore the permission, and then decide on a retry. But [Slack]
//     rejects the action for not_in_channel, because programs join the channel and post again, and
//     also for channel_not_found, is_archived and restricted_action.
//   - Otherwise a 403, 408, 409 or 425 is retried if the contract allows that, possibly hours
//     later.
//   - Most other 4xx responses hold the action for manual review. To reject the action instead, add
//     the status to the contract's HTTP.FinalStatuses. That doesn't work for PayPal's 422.
//
// # Lookups
//
// After a lost response, a lookup finds the effect only if the request contains the action's ID,
// JOB/NAME, in the place that the contract documents. Finding nothing is not proof that the request
// failed, because the service's reads may lag behind its writes, and someone may have deleted the
// object.
//
// # Payments
//
// With [Stripe], [PayPal] and [Adyen], a payment that has been accepted but not completed is
// pending. Recovery polls it if the service allows that, and you can pass the object from a webhook
// to recovery.Report or Worker.Report. Your program must know which action an event belongs to.
//
// After a successful report, the receipt's Body is the reported object, whose shape may differ from
// a response's. If the contract can't attribute the object to the action's request, as with the
// result of an earlier attempt to pay, Report leaves the action unchanged and returns an error that
// matches [receipt.ReasonUnexpectedResponse]. For Stripe and PayPal, log that error and acknowledge
// the webhook. Recovery usually finds the outcome by a retry or a lookup. If it can't, as when
// Stripe keeps replaying a 500, the action needs manual review.
//
// For Adyen, do the same once the action has an outcome, or a chargeback is delivered again and
// again. Until then, answer with a 5xx: Adyen has no lookup, and some of its events can be
// attributed only once the action is pending.
//
// [failures that need manual review]: https://github.com/intentlog/intentlog/blob/main/docs/contracts.md#what-will-need-manual-review
package provider
