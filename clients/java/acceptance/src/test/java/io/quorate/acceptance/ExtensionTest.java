package io.quorate.acceptance;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.quorate.junit.QuorateExtension;
import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.extension.RegisterExtension;

class ExtensionTest {
    @RegisterExtension
    final QuorateExtension quorate = new QuorateExtension();

    @RepeatedTest(2)
    void instanceFieldGivesEachTestANewNode() {
        assertEquals("1", quorate.deploy(Support.COUNTER).submit("add 1").join().text());
    }

    @AfterAll
    static void noNodeIsLeft() {
        assertEquals(List.of(), ProcessHandle.current().children().toList());
    }
}
