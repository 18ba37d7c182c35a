// Package sysdump writes the archive of weir sysdump.
//
// # What
//
// An archive is a ZIP file of at most 20 MB with one file for each part. The ZIP comment of a
// part says why it is missing or incomplete.
//
// The nftables rules are stored in the kernel's raw form, and also as nft prints them if it is installed.
//
// # Neighbours
//
// cli/cmd chooses the parts, and reads archives with archive/zip.
//
// # Rules
//
//   - A part gets at most half of the remaining room, so a large table cannot push out the others.
//   - Redaction keeps only fields that are known to be harmless. So a new field is hidden until it
//     is listed, and a part that cannot be parsed is left out.
//
// # Try it
//
//	go test ./cli/sysdump
package sysdump
