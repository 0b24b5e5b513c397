// Package deliver implements the bounded outbound queue between a fanout replica and one gateway.
//
// A Link holds the queue and the gateway's subscription handles. Feeds enqueue items, the
// stream's receiver registers handles, and the stream's sender dequeues batches.
//
// Enqueuing never blocks, so a stalled gateway cannot delay others. If a delivery does not fit, the
// link unregisters its handles and queues a Lost item, which is exempt from the limits. One mutex
// guards both the handles and the queue. Lost is therefore a handle's last item, and the gateway
// knows exactly where to resume.
package deliver
