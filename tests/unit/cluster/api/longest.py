"""A random generator with which a test knows every delay in advance."""

import random


class Longest(random.Random):
    """Every random delay is the longest of its range, and every watch asks for a timeout of 300 s."""

    def uniform(self, _shortest, longest):
        return longest

    def randint(self, _lowest, _highest):
        return 300
