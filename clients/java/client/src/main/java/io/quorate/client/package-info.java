/** The Java client of Quorate. Start with {@link io.quorate.client.QuorateClient}. */
package io.quorate.client;
