/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The part of types.h for backup.h. The Go twins are in pkg/maps/backupmap. */
#pragma once
#include "common.h"

#define BACKUP_ACCOUNTS 4096 /* for the clients, and for the servers, of each pool */

/* The table of an entry. Lower numbers are those of enum lb_kind, whose keys need no conversion. */
enum backup_kind {
	BACKUP_CT4 = 4,
	BACKUP_CT6 = 5,
	BACKUP_NAT = 6, /* plus the key's hook */
	BACKUP_HOST = 8,
};

#define LB_ADOPTED 3 /* the kind of the records of adopted.h */

/* Flows that end only by their timeout must not take the room of TCP. */
enum backup_pool { POOL_TCP = 0, POOL_OTHER = 1 };

struct backup_key {
	word32 key[10]; /* in its own table, padded with zeros */
	word32 kind;
};

struct backup {
	__u32 expires;    /* seconds of CLOCK_MONOTONIC */
	__u16 account[2]; /* of client and server */
	word64 value[7];  /* in its own table; a nat_flow also takes the room of the ends */
	struct lb_addr client;
	struct lb_addr server;
};

/* Counts the unprotected TCP connections of one table. Those that have neither ended nor an entry
 * are lost. */
struct unprotected {
	__u32 began;
	__u32 ended; /* or got a backup after all */
	__u32 lost;  /* written by the agent */
};

struct ledger {
	__s32 limit[2]; /* of the backups in each pool; written by the agent */
	__s32 used[2];
	struct unprotected unprotected[3]; /* by kind - BACKUP_CT4 */
	struct lb_addr refused[2];         /* client and server of the newest unprotected connection */
	__s32 accounts[4 * BACKUP_ACCOUNTS]; /* by pool, then client or server, then address */
};
