package quorate.peers;

import com.alipay.sofa.jraft.Closure;
import com.alipay.sofa.jraft.Iterator;
import com.alipay.sofa.jraft.Status;
import com.alipay.sofa.jraft.core.StateMachineAdapter;
import java.nio.ByteBuffer;
import java.util.concurrent.ConcurrentHashMap;

/** The state machine: an in-memory key-value map. */
final class Pairs extends StateMachineAdapter {
    private final ConcurrentHashMap<String, byte[]> pairs = new ConcurrentHashMap<>();

    @Override
    public void onApply(Iterator entries) {
        while (entries.hasNext()) {
            ByteBuffer command = entries.getData();
            pairs.put(Request.Put.key(command), Request.Put.value(command));
            Closure done = entries.done();
            if (done != null) {
                done.run(Status.OK());
            }
            entries.next();
        }
    }

    byte[] get(String key) {
        return pairs.get(key);
    }
}
