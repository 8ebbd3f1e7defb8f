# The manual's plan for a term of fifteen weeks. The readings are sections of Kleppmann's notes.
# To show a week's date, add a line such as `date: 2027-02-01` below its title.
weeks:
  - title: "Week 1: Processes, links, monitors and restart types"
    lessons: [quiz_before_part_1, 1, 2, 3, break_it (1-5)]
    note: "In class: the first quiz, lessons 1 and 2. Homework: lesson 3, the first five puzzles. Reading: 1.1, 1.2."
  - title: "Week 2: Restart strategies and limits; checkpoints; a service of actors"
    lessons: [4, 5, quiz_before_part_2, 6, build_a_service]
    note: "In class: lessons 4 and 5, the quiz before part two. Homework: lesson 6, build_a_service. Reading: 1.3, 5.1."
  - title: "Week 3: Naming, placement and migration; retry storms"
    lessons: [7, 8, 9, 14]
    note: "In class: lessons 7 and 8. Homework: lessons 9 and 14. Reading: 1.4."
  - title: "Week 4: Leases, fencing and partitions; inside a supervisor"
    lessons: [10, 11, 13]
    note: "In class: lessons 10 and 11. Homework: lesson 13. Reading: 2.4, 3.1, 3.2."
  - title: "Week 5: Fault injection, actors on Dask and operations"
    lessons: [12, quiz_after_part_1, 17, 18]
    note: "In class: lesson 12, the quiz after part one. Homework: lessons 17 and 18. Reading: 2.3."
  - title: "Week 6: Leader election"
    lessons: [15, design_numbers]
    note: "In class: lesson 15. Homework: its remaining stages, design_numbers. Reading: 7.1."
  - title: "Week 7: Quorums and linearizability; logical clocks"
    lessons: [16, quiz_after_part_2, quiz_before_part_3, 19]
    note: "In class: lesson 16, the quizzes after part two and before part three. Homework: the first half of lesson 19. Reading: 5.2, 6.2, 3.3, 3.4."
  - title: "Week 8: Causal delivery, gossip and CRDTs"
    lessons: [19, 20]
    note: "In class: the rest of lesson 19. Homework: lesson 20. Reading: 4.1, 4.2, 8.1."
  - title: "Week 9: Paxos, FLP and consistency models"
    lessons: [classics, 21]
    note: "In class: classics. Homework: its remaining puzzles, 45 minutes of lesson 21. Reading: 2.1, 2.2, the start of 8."
  - title: "Week 10: Raft's log"
    lessons: [21]
    note: "In class: lesson 21. Homework: its remaining stages. Reading: 7.2."
  - title: "Week 11: A replicated key-value store"
    lessons: [22]
    note: "In class: lesson 22. Homework: its remaining stages. Reading: 5.3."
  - title: "Week 12: Consistent hashing and sharding"
    lessons: [23, break_it (6-10)]
    note: "In class: lesson 23. Homework: its remaining stages, the last five puzzles; choosing a project."
  - title: "Week 13: Two-phase commit and sagas"
    lessons: [24]
    note: "In class: lesson 24. Homework: its remaining stages. Reading: 6.1."
  - title: "Week 14: Transaction isolation; reviewing designs"
    lessons: [25, design_review]
    note: "In class: lesson 25. Homework: its remaining stages, the first half of design_review."
  - title: "Week 15: Real outages; design"
    lessons: [design_review, museum, quiz_after_part_3]
    note: "In class: the rest of design_review, the museum, the final quiz. Homework: the project's code."
