/** The runtime of the clients that {@code quorate client generate} writes. */
package io.quorate.client.typed;
