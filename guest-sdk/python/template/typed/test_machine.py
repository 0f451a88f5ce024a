import unittest

from machine import Added, Counters, Negative
from quorate.typed import Row
from quorate.typed.testing import Harness


class CountersTest(unittest.TestCase):
    def test_a_counter_cannot_become_negative(self) -> None:
        group = Harness(Counters)
        self.assertEqual(group.call(Counters.add, "tea", 2), 2)
        with self.assertRaises(Negative):
            group.call(Counters.add, "tea", -3)
        self.assertEqual(group.call(Counters.list_counters).rows, [Row("tea", 2)])
        self.assertEqual(group.events(Counters.added), [Added("tea", 2)])
