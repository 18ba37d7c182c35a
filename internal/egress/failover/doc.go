// Package failover tells an agent which gateway to use for an egress policy with several candidates.
// It asks the node's own speaker, through files, so a failover needs no API server.
//
// A Follower offers the policies to the speaker, and reads the gateways that it names. Policies with
// the same moving address become one group, because their replies reach one node.
//
// # Neighbours
//
// internal/service/announce exchanges the files, and internal/service/speaker chooses and announces.
// All speakers rank the candidates by their health, and then by a hash of the address or the policy.
// With BGP, a successor's route has a lower MED, so it wins while the router still holds the dead one.
//
// # Rules
//
// Any candidate translates to the right address or drops, so a guess is safe. Without a word of its
// speaker, a node keeps its last gateway, or takes the one that healthy speakers choose. It then avoids
// itself, because the other speakers do.
//
// # After a restart
//
// The speaker keeps the former agent's groups until the first Offer.
package failover
